package cmd

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/internal/flock"
)

const flockExamples = `  dlock flock -n /var/lock/backup ./backup.sh    skip this run if it is locked
  exec 9>/var/lock/backup; dlock flock 9         lock the rest of a script
  dlock inspect --path /var/lock/backup          show the holder and the waiters`

const flockLong = `A replacement for flock(1), with the same flags, locks and exit codes. You can
also run it through a link named flock that points to dlock.

PATH is a file or a directory. dlock creates the file if it is missing, but
writes nothing into it or next to it. With -c, the command is run by $SHELL.

dlock flock uses no lock service and ignores DLOCK_ variables. If you kill it,
COMMAND keeps running. To take the same lock with dlock's guard process,
--max-run and messages, use: dlock run --path PATH -- COMMAND

Exit codes:
  the exit code of COMMAND, or 128+n if signal n ended it
  1    busy: the lock was not acquired in time (choose another code with -E)
  64   usage error
  65   DESCRIPTOR is not open, or the file cannot be locked
  66   PATH cannot be opened
  69   COMMAND was not found, or is not executable
  71   the system lacks memory, descriptors or processes
  73   PATH cannot be created on a full or read-only file system`

func newFlockCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:                "flock [flags] PATH COMMAND [ARG…]\n  dlock flock [flags] PATH -c 'SHELL COMMAND'\n  dlock flock [flags] --fd DESCRIPTOR COMMAND [ARG…]\n  dlock flock [flags] DESCRIPTOR",
		Short:              "Lock a file or descriptor, as flock(1) does",
		Long:               flockLong,
		Example:            flockExamples,
		DisableFlagParsing: true, // the flags below serve the help and the completions
		ValidArgsFunction:  completeFlock,
		PersistentPreRun:   func(c *cobra.Command, _ []string) { a.settings.flags = c.Flags() },
		RunE: func(c *cobra.Command, args []string) error {
			switch code, request := flock.Run(args, a.stdout, a.ui.Out); request {
			case flock.Help:
				return c.Help()
			case flock.Version:
				_, err := fmt.Fprintln(a.stdout, "flock from dlock", version())
				return err
			default:
				return &exitError{code: code}
			}
		},
	}
	flags := c.Flags()
	for _, o := range flock.Options() {
		if letter := o.Letters[:min(1, len(o.Letters))]; o.HasValue() {
			flags.StringP(o.Names[0], letter, "", o.Usage)
		} else {
			flags.BoolP(o.Names[0], letter, false, o.Usage)
		}
	}
	hideSettings(flags)
	return c
}

// hideSettings keeps the flags that all other subcommands inherit out of the help.
func hideSettings(flags flagSet) {
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	addSettingFlags(common)
	common.VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	flags.AddFlagSet(common)
}
