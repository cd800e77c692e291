package cmd

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/internal/text"
)

const completionExamples = `  dlock completion bash > /etc/bash_completion.d/dlock
  dlock completion zsh > "${fpath[1]}/_dlock"
  dlock completion fish > ~/.config/fish/completions/dlock.fish
  dlock completion powershell | Out-String | Invoke-Expression`

const completionLong = `Print a script that adds tab completion for dlock to your shell.

For bash, you also need the bash-completion package.`

func newCompletionCmd(a *app) *cobra.Command {
	shells := []string{"bash", "zsh", "fish", "powershell"}
	return &cobra.Command{
		Use:       "completion " + strings.Join(shells, "|"),
		Short:     "Print a shell completion script",
		Long:      completionLong,
		Example:   completionExamples,
		ValidArgs: shells,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || !slices.Contains(shells, args[0]) {
				return usageError("expected the name of a shell: %s", strings.Join(shells, ", "))
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			root := c.Root()
			switch args[0] {
			case "bash":
				return root.GenBashCompletionV2(a.stdout, true)
			case "zsh":
				return root.GenZshCompletion(a.stdout)
			case "fish":
				return root.GenFishCompletion(a.stdout, true)
			}
			return root.GenPowerShellCompletionWithDesc(a.stdout)
		},
	}
}

// completeValues completes the values of a flag.
func completeValues(c *cobra.Command, flag string, values ...string) {
	_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // fails only for a flag that does not exist
}

// completeNames completes an argument with namesInUse. Other names aren't safe: bash inserts the part that several names share
// without quotes, and evaluates it at the next completion.
func (a *app) completeNames(c *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if c.Name() == "run" && c.Flags().Changed("path") {
		return completeCommand(args, word)
	} else if c.Name() == "run" && len(args) > 0 {
		return completeCommand(args[1:], word)
	}
	wantsName := len(args) == 0 || strings.Contains(c.Use, "NAME…")
	if !wantsName || a.loadSettings(c.Flags()) != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	service, _, err := a.service()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer service.Close()
	return namesInUse(service, backend.Status.Listed), cobra.ShellCompDirectiveNoFileComp
}

// completeCommand completes the name of a program in PATH. The shell completes paths, and the arguments as files. before
// has the words since the lock name.
func completeCommand(before []string, word string) ([]string, cobra.ShellCompDirective) {
	var programs []string
	if (len(before) == 0 || slices.Equal(before, []string{"--"})) && !strings.Contains(word, "/") {
		for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				if name := e.Name(); strings.HasPrefix(name, word) && text.ShellQuote(name) == name && mistakes.IsProgram(dir+"/"+name) {
					programs = append(programs, name)
				}
			}
		}
	}
	slices.Sort(programs)
	return slices.Compact(programs), cobra.ShellCompDirectiveDefault
}

// completeFlock completes the command of dlock flock, whose flags cobra leaves in args.
func completeFlock(c *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	flags := c.Flags()
	flags.SetInterspersed(false)
	flags.SetOutput(io.Discard)
	switch err := flags.Parse(args); {
	case err == nil && flags.Changed("fd"):
		return completeCommand(flags.Args(), word)
	case err == nil && flags.NArg() > 0:
		return completeCommand(flags.Args()[1:], word)
	}
	return nil, cobra.ShellCompDirectiveDefault
}

// prepareCompletion adapts the flags of all commands to a shell's request for completions. Descriptions lose the back
// quotes around the name of the value, and only a FILE is completed with files.
func prepareCompletion(root *cobra.Command) {
	var schemes []string
	for _, name := range services.Names() {
		schemes = append(schemes, name+"://")
	}
	for _, c := range append(root.Commands(), root) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			var value string
			value, f.Usage = pflag.UnquoteUsage(f)
			// A registration fails if the flag has its own completions.
			if value == "URL" {
				_ = c.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(schemes, cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace))
			} else if value != "FILE" && value != "" {
				_ = c.RegisterFlagCompletionFunc(f.Name, cobra.NoFileCompletions)
			}
		})
	}
}
