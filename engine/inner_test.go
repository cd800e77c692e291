package engine

import (
	"testing"

	"github.com/google/uuid"
)

func TestInnerTokenLeadsBackToItsHolder(t *testing.T) {
	const random, dated = "f2811a67-27ba-4f48-9612-ed9da5f8ad21", "f2811a67-27ba-8f48-9612-01a2bc000000"
	for _, token := range []string{random, dated} {
		inner := innerToken(token)
		if outer, wasInner := OuterToken(inner); uuid.Validate(inner) != nil || outer != token || !wasInner {
			t.Errorf("%s gives %s, which gives %s, %v", token, inner, outer, wasInner)
		}
	}
	for _, text := range []string{random, dated, "", "f2811a67", "11111111-2222-3333-4444-555555555555"} {
		if outer, wasInner := OuterToken(text); outer != text || wasInner {
			t.Errorf("%q gives %q, %v", text, outer, wasInner)
		}
	}
}
