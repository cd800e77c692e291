package cmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
)

// tasks groups the subcommands by what people use them for, in the order of the help.
var tasks = []struct {
	group    cobra.Group
	commands []string
}{
	{cobra.Group{ID: "run", Title: "Run jobs:"}, []string{"run", "flock"}},
	{cobra.Group{ID: "watch", Title: "Watch them:"}, []string{"inspect", "lint"}},
	{cobra.Group{ID: "answer", Title: "Answer an alarm:"}, []string{"rerun", "silence", "pause", "resume", "forget"}},
	{cobra.Group{ID: "hold", Title: "Hold a lock longer:"}, []string{"acquire", "renew", "release"}},
	{cobra.Group{ID: "setup", Title: "Set up:"}, []string{"doctor", "copy", "bench", "completion", "version"}},
}

// addInGroups builds all subcommands, and adds each to the group of its task.
func addInGroups(root *cobra.Command, all map[string]func() *cobra.Command) {
	for _, task := range tasks {
		root.AddGroup(&task.group)
		for _, name := range task.commands {
			sub := all[name]()
			sub.GroupID = task.group.ID
			root.AddCommand(sub)
		}
	}
}

// printCommandGroups says what each subcommand does, under the title of its group.
func printCommandGroups(out io.Writer, root *cobra.Command) {
	for _, group := range root.Groups() {
		fmt.Fprintf(out, "\n%s\n", group.Title)
		for _, sub := range commandsByTask(root) {
			if sub.GroupID == group.ID {
				printCommand(out, sub)
			}
		}
	}
}

// printCommands is printCommandGroups for one screen, which has no room for the titles or the rare commands.
func printCommands(out io.Writer, root *cobra.Command, rare []string) {
	fmt.Fprintln(out, "\nCommands:")
	for _, sub := range commandsByTask(root) {
		if !slices.Contains(rare, sub.Name()) {
			printCommand(out, sub)
		}
	}
}

func printCommand(out io.Writer, sub *cobra.Command) {
	fmt.Fprintf(out, "  %-10s  %s\n", sub.Name(), sub.Short)
}

// commandsByTask returns the subcommands in the order of tasks. cobra itself sorts them by name.
func commandsByTask(root *cobra.Command) (sorted []*cobra.Command) {
	for _, task := range tasks {
		for _, name := range task.commands {
			sub, _, _ := root.Find([]string{name})
			sorted = append(sorted, sub)
		}
	}
	return sorted
}
