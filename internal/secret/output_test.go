package secret

import (
	"strings"
	"testing"
)

func TestPunctuationExposesNoPartOfASecret(t *testing.T) {
	for _, line := range []string{
		`{"broker":"amqp://mq:5672","password":"P@hunter2"}`,
		`redis://h:6379,password=P@hunter2`,
		`Error: {'hosts': ['a', 'b'], 'password': 'ab]hunter2'}`,
		`Command ['mysqldump', '-pab]hunter2'] failed`,
		`https://h/db?password="$hunter2"`,
		`  password: 'hunter2',`,
		`cannot open app:hunter2@tcp(db:3306)/shop`,
	} {
		if got := HideInOutput(line); strings.Contains(got, "hunter2") {
			t.Errorf("%s becomes %s", line, got)
		}
	}
}

func TestErrorsAboutSecretOptionsStayVisible(t *testing.T) {
	for _, line := range []string{
		"Error: Command failed: pg_dump --no-password app: connection refused",
		"error: the --token option is required",
		"Error: --api-key is missing",
	} {
		if got := HideInOutput(line); got != line {
			t.Errorf("%s becomes %s", line, got)
		}
	}
}
