# Helpers for checks.sh, inside the guest.

units=/etc/systemd/system
files=file:///var/lib/dlock
redis=redis://127.0.0.1

# check runs a function until its first failing command, and then shows its trace and the journal.
check() {
	(set -ex; "$@") >/run/trace 2>&1
	if [ $? = 0 ]; then
		echo "ok    $*"
	else
		echo "FAIL  $*" | tee -a /mnt/failures
		tail -n 25 /run/trace /jobs/log /run/output
		journalctl -n 20 --no-pager
	fi
}

# fresh is like check, but first removes what earlier checks have left.
fresh() {
	systemctl stop nightly.service scheduler 2>/dev/null
	systemctl reset-failed
	rm -rf /jobs/* /var/lib/dlock $units/nightly.service.d $units/scheduler.service.d
	systemctl daemon-reload
	redis-cli flushdb >/dev/null
	install -m 666 /dev/null /jobs/log
	use $redis
	check "$@"
}

use() { echo "$1" >/etc/dlock/backend; }

# not fails under "set -e", which ignores a command after "!".
not() { ! "$@"; }

# await repeats a command until it succeeds. It gives up before the TTL of the manual's units is over.
await() {
	end=$(($(date +%s) + 100))
	until "$@"; do
		[ "$(date +%s)" -lt $end ] || return
		sleep 1
	done
}

# exits CODE COMMAND... runs a command, whose output "said" then searches.
exits() {
	wanted=$1
	code=0
	shift
	"$@" >/run/output 2>&1 || code=$?
	[ $code = "$wanted" ]
}
said() { grep -q -- "$1" /run/output; }

logged() { [ "$(grep -cx "$1" /jobs/log)" = "${2:-1}" ]; }
in_journal() { journalctl -t "$1" | grep -q "$2"; }
is() { [ "$(systemctl show -P "$2" "$1")" = "$3" ]; }
is_free() { exits 1 dlock inspect --quiet "$1"; }
in_unit() { systemd-run --quiet --wait --pipe --collect "$@" </dev/null; }

# from_manual installs the code block that begins with the path of this file.
from_manual() {
	mkdir -p "$(dirname "$units/$1")"
	sed -n "\\|^# $units/$1\$|,/^\`\`\`/p" /mnt/systemd.md | sed '$d' >"$units/$1"
	[ -s "$units/$1" ]
	systemctl daemon-reload
}

# program NAME installs the script on standard input.
program() {
	{ echo '#!/bin/sh'; cat; } >"/usr/local/bin/$1"
	chmod 755 "/usr/local/bin/$1"
}

# endless NAME installs a program that runs until it is killed.
endless() { echo "echo $1 >>/jobs/log; exec sleep 7000" | program "$1"; }
job_is_gone() { not pgrep -fx 'sleep 7000'; }

# readme_job prints the command of the README's job. It runs backup.sh, and writes to $HOME/nightly.log.
readme_job() { grep -m1 -o 'dlock run --cron .* --log .*backup.sh' /mnt/README.md; }

# daemon_job installs a backup.sh that runs its arguments to start a daemon. That daemon keeps the job's output.
daemon_job() {
	program talker <<-'END'
		trap 'seq 100000; echo last words; exit' TERM
		echo $$ >/jobs/pid
		until [ -e /jobs/go ]; do sleep 1; done
		echo still here
		while :; do sleep 1; done
	END
	echo "$*; until [ -s /jobs/pid ]; do sleep 1; done; echo started >/dev/stderr" | program backup.sh
	rm -f /root/nightly.log
}
in_job_log() { grep -q -- "$1" /root/nightly.log; }
copier_is_gone() { not pgrep -x lock-log; }

# start_redis makes Redis stand for the network: it is out of reach except between the start and the stop of that target.
start_redis() {
	cat >$units/lock-server.service <<-END
		[Unit]
		Before=network-online.target
		[Service]
		Type=notify
		ExecStart=redis-server --supervised systemd --dir /root --appendonly yes --hz 1
		[Install]
		WantedBy=network-online.target
	END
	systemctl enable --now lock-server
}
