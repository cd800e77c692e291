package limited

import (
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// ReadText reads a file as any editor may have saved it. It removes a byte order mark, decodes UTF-16, and turns
// CRLF and CR into LF.
func ReadText(path string, limit int64) ([]byte, error) {
	return decodeText(ReadFile(path, limit))
}

// ReadOpenText is ReadText for a file that is already open.
func ReadOpenText(f *os.File, limit int64) ([]byte, error) { return decodeText(readOpen(f, limit)) }

func decodeText(data []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return []byte(lineEnds.Replace(string(data))), err
}
