package lint

import (
	"slices"
	"strings"
)

var (
	appendFlag = lazyRegexp(`^(-[a-z]*a[a-z]*|--a[a-z]*)$`)
	outputFlag = lazyRegexp(`^(-[a-z0-9]*o|--output)$`)
	decodeFlag = lazyRegexp(`^(-[a-z]*d[a-z]*|--(decrypt|decompress|dearmor|verify))$`) // empty input is then an error
	keepsData  = lazyRegexp(`^(oflag=.*append|conv=.*notrunc|seek=)`)
)

// programStoresInput knows the common ways to replace a file or make a backup from standard input.
func programStoresInput(program string, args []string) bool {
	w := splitValues(args)
	if w.has("--dry-run --dryrun") {
		return false
	}
	switch program {
	case "tee", "sponge":
		mayAppend := slices.ContainsFunc(args, appendFlag().MatchString) || w.has(anyWord)
		return slices.ContainsFunc(args, namesFile) && !mayAppend
	case "dd":
		mayAppend := slices.ContainsFunc(args, keepsData().MatchString) || w.has(anyWord)
		readsInput := !w.has("if") || among(standardInput, w.value("if"))
		return readsInput && namesFile(w.value("of")) && !mayAppend
	case "age", "gpg", "gpg2", "zstd":
		output := slices.IndexFunc(w, outputFlag().MatchString)
		readsInput := !mayReadFile(program, args) && w.value("--passphrase-fd") != "0"
		decodes := slices.ContainsFunc(w, decodeFlag().MatchString)
		return readsInput && !decodes && output >= 0 && namesFile(w.value(w[output]))
	case "openssl":
		return w.has("enc -encrypt aes-256-cbc") && !w.has("-d -in") && namesFile(w.value("-out"))
	case "aws", "gcloud", "gsutil", "s3cmd":
		return slices.ContainsFunc(w.after("cp put").after(standardInput), mayNameObject)
	case "az", "b2":
		return w.after("upload upload-file upload-unbound-stream").has(standardInput)
	case "azcopy":
		return w.has("PipeBlob")
	case "borg":
		return w.after("create").has("-") && !w.has("-n --exclude-from --patterns-from")
	case "kopia":
		return w.has("--stdin-file")
	case "mc", "mcli", "s5cmd":
		return w.has("pipe")
	case "rclone":
		return w.has("rcat") && !w.has("-n")
	case "restic":
		return w.has("--stdin") && !w.has("-n")
	case "xbcloud":
		return w.has("put")
	}
	return false
}

const (
	standardInput = "- /dev/stdin"
	anyWord       = unknownText + " " + unknownWords // nothing of it is known
)

// namesFile reports false for flags, devices, and words that could be either, such as >(logger).
func namesFile(arg string) bool {
	special := isDevice(arg) || strings.HasPrefix(arg, "/sys/") || among(anyWord, arg)
	return arg != "" && arg[0] != '-' && !special
}

// mayNameObject reports whether an argument can be the destination of an upload.
func mayNameObject(arg string) bool {
	return strings.HasPrefix(arg, "s3://") || strings.HasPrefix(arg, "gs://") || !Known(arg)
}

// argumentWords are a program's arguments, with NAME=VALUE as two words. The methods take alternatives that spaces separate.
type argumentWords []string

func splitValues(args []string) (w argumentWords) {
	for _, arg := range args {
		w = append(w, strings.SplitN(arg, "=", 2)...)
	}
	return w
}

func (w argumentWords) index(names string) int {
	return slices.IndexFunc(w, func(word string) bool { return among(names, word) })
}

func (w argumentWords) has(names string) bool { return w.index(names) >= 0 }

func (w argumentWords) after(names string) argumentWords {
	if i := w.index(names); i >= 0 {
		return w[i+1:]
	}
	return nil
}

func (w argumentWords) value(names string) string {
	if rest := w.after(names); len(rest) > 0 {
		return rest[0]
	}
	return ""
}

// mayReadFile reports whether a filter such as gzip may be given a file, which it then reads instead of its input.
// The argument after an unknown flag could be one.
func mayReadFile(filter string, args []string) bool {
	flags := wrapper{valueFlags: filterValueFlags(filter)}
	for i := 0; i < len(args); i++ {
		switch {
		case among(standardInput, args[i]):
		case !strings.HasPrefix(args[i], "-"):
			return true
		case flags.valueFollows(args[i]):
			i++
		}
	}
	return false
}

// filterValueFlags returns a filter's common flags that take a value.
func filterValueFlags(filter string) string {
	switch filter {
	case "age":
		return "-i -o -R -r --identity --output --recipient --recipients-file"
	case "gpg", "gpg2":
		return "-f -o -R -r -u -z --cipher-algo --compress-algo --compress-level --default-key --digest-algo --encrypt-to " +
			"--hidden-recipient --homedir --keyring --local-user --output --passphrase --passphrase-fd --passphrase-file " +
			"--pinentry-mode --recipient --recipient-file --trust-model"
	case "pigz":
		return "-b -p --blocksize --processes"
	case "pv":
		return "-B -L -N -s --buffer-size --name --rate-limit --size"
	case "xz":
		return "-M -T --memlimit --threads"
	case "zstd":
		return "-D -o"
	}
	return ""
}
