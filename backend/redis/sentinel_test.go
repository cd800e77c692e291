package redis

import "testing"

func TestChooseMaster(t *testing.T) {
	t.Parallel()
	s := &sentinels{}
	for i, step := range []struct {
		views []view
		want  master
	}{
		{[]view{{addr: "a"}, {addr: "another name of a"}}, master{"a", 0, 0}},
		{[]view{{addr: "another name of a"}, {addr: "a"}}, master{"a", 0, 0}},
		{[]view{{addr: "a"}, {addr: "b", epoch: 1}}, master{"b", 1, 1}},
		{[]view{{addr: "a"}}, master{"b", 1, 1}}, // this sentinel has not heard of the failover yet
	} {
		if s.chooseMaster(step.views); s.master != step.want {
			t.Fatalf("step %d: %+v, want %+v", i, s.master, step.want)
		}
	}
	s.switched = s.switched.Add(-spreadLimit)
	if s.chooseMaster([]view{{addr: "c"}}); s.master.addr != "c" {
		t.Errorf("after the sentinels were set up anew: %+v", s.master)
	}
}
