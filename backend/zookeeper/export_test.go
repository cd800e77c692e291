//go:build testall

package zookeeper

const Pipelined = pipelined
