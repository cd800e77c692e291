# Runs the units of docs/systemd.md under real systemd. "make test-systemd" starts this script inside a guest.
. /mnt/helpers.sh || exit

units_are_valid() {
	mkdir -m 777 /jobs
	mkdir /etc/dlock
	start_redis
	for unit in nightly.service nightly.timer scheduler.service; do from_manual $unit; done
	exits 0 systemd-analyze verify --man=no nightly.timer nightly.service scheduler.service
	not said 'nightly\|scheduler'
	systemctl enable --now nightly.timer
	is nightly.timer SubState waiting
	# This job runs until the reboot. Cron's jobs get SIGTERM only when the network is gone.
	echo "* * * * * dlock run -b '$redis/1?outage=2m' --no-wait --quiet --once-per day cron -- sleep 8000" | crontab -
}

timer_job_runs_once() {
	echo 'echo backup | tee -a /jobs/log' | program backup
	systemctl start nightly
	systemctl start nightly
	logged backup
	await in_journal nightly backup
}

failed_run_is_repeated() {
	echo 'echo "backup in $STAGE" >>/jobs/log; test -e /jobs/fixed' | program backup
	mkdir $units/nightly.service.d
	printf '[Service]\nUser=www-data\nEnvironment=STAGE=production\n' >$units/nightly.service.d/user.conf
	systemctl daemon-reload
	not systemctl start nightly
	systemctl start nightly
	await in_journal nightly 'nothing was run'
	logged 'backup in production'
	sed -n '/^systemctl cat nightly/,/^```/p' /mnt/systemd.md | sed '$d' >/jobs/repeat
	not sh /jobs/repeat
	touch /jobs/fixed
	sh /jobs/repeat
	sh /jobs/repeat
	logged 'backup in production' 3
	is nightly-again User www-data
	dlock inspect --check nightly
}

rebuilt_host_runs_nothing() {
	rm /etc/dlock/backend
	endless "$2"
	systemctl start --no-block "$1"
	await in_journal "$1" /etc/dlock/backend
	logged "$2" 0
}

stop_leaves_time_to_clean_up() {
	program backup <<-'END'
		trap 'trap "" TERM; sleep 8; echo cleaned >>/jobs/log; exit 143' TERM
		echo backup >>/jobs/log
		sleep 7000 & wait
	END
	systemctl start --no-block nightly
	await logged backup
	systemctl stop nightly
	logged cleaned
	is nightly ActiveState inactive
	is_free nightly
}

program_stops_its_own_workers() {
	program work <<-'END'
		trap 'sleep 2; pkill -fx "sleep 7000" && echo orderly >>/jobs/log; exit 143' TERM
		sleep 7000 &
		echo work >>/jobs/log
		wait
	END
	systemctl start scheduler
	await logged work
	systemctl stop scheduler
	logged orderly
	is scheduler ActiveState inactive
	is_free scheduler
}

killed_dlock_frees_the_lock() {
	endless backup
	systemctl start --no-block nightly
	await logged backup
	systemctl kill --kill-whom=main --signal=KILL nightly
	await is_free nightly
	job_is_gone
}

killed_dlock_is_replaced() {
	endless work
	systemctl start scheduler
	await logged work
	systemctl kill --kill-whom=main --signal=KILL scheduler
	await logged work 2
}

# PAM moves this job out of the unit, so only the guard can kill it.
killed_dlock_ends_a_job_under_su() {
	id person || useradd --create-home person
	echo 'trap "" HUP TERM; echo $$ >/jobs/pid; exec sleep 7000' | program stubborn
	echo '[ -e /jobs/pid ] || su - person -c stubborn' | program "$2"
	systemctl start --no-block "$1"
	await test -s /jobs/pid
	not grep "$1" "/proc/$(cat /jobs/pid)/cgroup"
	systemctl kill --kill-whom=main --signal=KILL "$1"
	await job_is_gone
}

# The program follows sd_watchdog_enabled(3), and runs for longer than WatchdogSec.
program_feeds_the_watchdog() {
	program work <<-'END'
		echo work >>/jobs/log
		systemd-notify --ready
		(sleep $((WATCHDOG_USEC / 1000000 + 5)); echo survived >>/jobs/log) &
		while sleep 3; do [ "${WATCHDOG_PID:-$$}" != $$ ] || systemd-notify WATCHDOG=1; done
	END
	from_manual scheduler.service.d/notify.conf
	timeout 100 systemctl start scheduler
	await logged survived
	logged work
}

private_default_is_refused() {
	rm /etc/dlock/backend
	exits 69 in_unit "$@" dlock run job -- true
	said 'only this systemd service .* --backend'
}

dynamic_user_shares_a_directory() {
	groupadd jobs
	install -d -g jobs -m 2770 /srv/locks
	use file:///srv/locks
	echo true | program backup
	from_manual nightly.service.d/user.conf
	systemctl start nightly
	dlock run --cron '0 4 * * *' nightly -- false
	useradd --groups jobs member
	in_unit -p User=member dlock run nightly -- true
}

protect_system_gets_a_remedy() {
	rm /etc/dlock/backend
	exits 69 in_unit -p ProtectSystem=strict dlock run job -- true
	said 'create the directory.* ReadWritePaths=/var/lib/dlock'
	mkdir /var/lib/dlock
	in_unit -p ProtectSystem=strict -p ReadWritePaths=/var/lib/dlock -p PrivateTmp=yes -p ProtectHome=yes \
		-p ProtectProc=invisible -p SystemCallFilter=@system-service -p SystemCallFilter=~@resources dlock run job -- true
	exits 69 in_unit -p ProtectSystem=strict dlock run job -- true
	said 'ReadWritePaths=/var/lib/dlock'
}

proc_subset_gets_a_remedy() {
	exits 69 in_unit -p ProcSubset=pid dlock run -b $files job -- true
	said 'ProcSubset=all'
}

filtered_unit_needs_chown_only_for_a_group() {
	report() { in_unit -p SystemCallFilter=~@privileged "$@" dlock run --report /jobs/report job -- true; }
	report
	report
	install -m 640 -g adm /dev/null /jobs/report
	not report
	report -p SystemCallFilter=@chown
	[ "$(stat -c %G /jobs/report)" = adm ]
}

# DynamicUser implies ProtectSystem=strict and PrivateTmp.
hardened_unit_keeps_its_guard() {
	program watch-guard <<-'END'
		trap '' TERM
		guard=$(pgrep -P $PPID -fx lock-guard) && sleep 2 && kill -0 "$guard" && echo 'same guard'
		kill $PPID
		setsid sleep 7000
	END
	exits 137 in_unit -p DynamicUser=yes -p ProtectHome=yes -p ProcSubset=pid -p ProtectProc=invisible \
		-p SystemCallFilter=@system-service -p SystemCallFilter=~@resources dlock run --grace 1s job -- watch-guard
	said 'same guard'
	is_free job
}

# run_readme_job returns when systemd has also stopped what the job has left in its unit. It fails if that takes SIGKILL.
run_readme_job() {
	readme_job | program readme-job
	systemd-run --quiet --wait --collect -p Type=oneshot -p User=root -p TimeoutStopSec=60 \
		-E DLOCK_BACKEND_FILE=/etc/dlock/backend "$@" readme-job
	in_job_log 'nightly: exit code 0'
	in_job_log '^started$'
	is_free nightly
}

daemon_logs_until_it_ends() {
	touch /jobs/go
	await in_job_log 'still here'
	kill "$(cat /jobs/pid)"
	await in_job_log 'last words'
	await copier_is_gone
}

unit_stops_a_logged_daemon() {
	daemon_job 'setsid -f talker'
	run_readme_job
	in_job_log 'last words'
	copier_is_gone
}

# This is how cron's own unit treats what its jobs leave.
logged_daemon_stays_in_its_unit() {
	daemon_job 'setsid -f talker'
	run_readme_job -p KillMode=process
	daemon_logs_until_it_ends
}

# PAM moves this daemon out of the unit, so it outlives the unit's other processes.
logged_daemon_leaves_its_unit() {
	id person || useradd --create-home person
	daemon_job 'su - person -c "setsid -f talker"'
	run_readme_job
	daemon_logs_until_it_ends
}

jobs_run_before_the_reboot() {
	endless backup
	echo 'systemd-notify --ready; while sleep 3; do systemd-notify WATCHDOG=1; done' | program work
	from_manual scheduler.service.d/notify.conf
	dlock acquire --ttl 10h --token-file other-host scheduler
	systemctl enable --now --no-block scheduler
	systemctl start --no-block nightly
	await logged backup
	await pgrep -fx 'sleep 8000'
	crontab -r
}

# The boots are an hour apart.
jobs_are_paused() {
	dlock acquire -b $files --ttl 4h --token-file paused.token paused
	dlock acquire -b $files --ttl 10m expired
	dlock run -b $files --min-hold 4h held -- true
}

pause_outlasts_the_reboot() {
	exits 75 dlock run -b $files --no-wait paused -- true
	exits 0 dlock inspect -b $files paused
	said 'time left *\(2h[3-5]\|3h[0-3]\)'
	dlock run -b $files --no-wait expired -- true
	dlock run -b $files --no-wait held -- true
}

# The kernel would write these changes only after the power cut.
pauses_change() {
	dlock acquire -b $files --ttl 4h paused-late
	dlock release -b $files --token-file paused.token paused
}

power_cut_keeps_the_changes() {
	dlock run -b $files --no-wait paused -- true
	exits 75 dlock run -b $files --no-wait paused-late -- true
}

# systemd waits 90 seconds for a process that does not end.
shutdown_did_not_hang() { [ "$SHUTDOWN" -lt 90 ]; }

stopped_job_is_reported() {
	systemctl start network-online.target
	exits 1 dlock inspect --check nightly
	said 'failed'
	not said 'crashed'
	timeout 100 systemctl start nightly
	logged backup
}

# This script runs only after multi-user.target, so the standby has not blocked the boot.
standby_takes_over_after_the_boot() {
	await is scheduler ActiveState activating
	dlock release --token-file other-host scheduler
	await is scheduler ActiveState active
}

lock_is_used_for_the_first_time() { dlock run -b $files --once-per day first -- true; }

power_cut_leaves_no_alarm() {
	dlock inspect -b $files --check
	dlock run -b $files --once-per day first -- false
}

case $BOOT in
1)
	check units_are_valid
	fresh timer_job_runs_once
	fresh failed_run_is_repeated
	fresh rebuilt_host_runs_nothing nightly backup
	fresh rebuilt_host_runs_nothing scheduler work
	fresh stop_leaves_time_to_clean_up
	fresh program_stops_its_own_workers
	fresh killed_dlock_frees_the_lock
	fresh killed_dlock_is_replaced
	fresh killed_dlock_ends_a_job_under_su nightly backup
	fresh killed_dlock_ends_a_job_under_su scheduler work
	fresh program_feeds_the_watchdog
	fresh private_default_is_refused -p DynamicUser=yes
	fresh private_default_is_refused -p User=www-data -p PrivateTmp=yes
	fresh private_default_is_refused -p User=www-data -p DynamicUser=yes
	fresh dynamic_user_shares_a_directory
	fresh protect_system_gets_a_remedy
	fresh proc_subset_gets_a_remedy
	fresh hardened_unit_keeps_its_guard
	fresh filtered_unit_needs_chown_only_for_a_group
	fresh unit_stops_a_logged_daemon
	fresh logged_daemon_stays_in_its_unit
	fresh logged_daemon_leaves_its_unit
	fresh jobs_run_before_the_reboot
	check jobs_are_paused
	reboot
	;;
2)
	check shutdown_did_not_hang
	check stopped_job_is_reported
	check standby_takes_over_after_the_boot
	check pause_outlasts_the_reboot
	check pauses_change
	check lock_is_used_for_the_first_time
	powercut
	;;
3)
	check power_cut_leaves_no_alarm
	check power_cut_keeps_the_changes
	[ ! -e /mnt/failures ] || { cat /mnt/failures; exit 1; }
	echo PASS
	;;
esac
