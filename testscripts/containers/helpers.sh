# For the scripts that run on the test host. They change system files, so they must run nowhere else.
: "${HOST_PROGRAMS:?run this through testscripts/containers/host}"

# start NAME COMMAND... runs a server until the host ends.
start() {
	log=/run/log/$1
	shift
	setsid "$@" >"$log" 2>&1 </dev/null &
}

# await COMMAND... repeats a command until it succeeds.
await() {
	for _ in $(seq 300); do
		if "$@" >/run/log/await 2>&1; then return; fi
		sleep 1
	done
	tail /run/log/* >&2
	echo "waited in vain for: $*" >&2
	exit 1
}
