/**
 * `mirrorctl completion bash|zsh|fish`: prints the completion script of a shell. The scripts get
 * their candidates from args/complete-line.ts.
 */
import { EXIT } from '../../core/errors.ts';
import type { Command } from '../command.ts';

export const SHELLS = ['bash', 'zsh', 'fish'] as const;

type Shell = (typeof SHELLS)[number];

export const command: Command = {
  args: [
    {
      name: 'SHELL',
      help: 'bash, zsh or fish',
      min: 1,
      max: 1,
      choices: SHELLS,
      completes: 'nothing',
    },
  ],
  flags: {},
  changes: false,
  examples: [
    { words: 'source <(mirrorctl completion bash)', does: 'enable completion in this bash' },
    {
      words: 'mirrorctl completion zsh > ~/.zfunc/_mirrorctl',
      does: 'install it for zsh; ~/.zfunc must be in $fpath',
    },
    {
      words: 'mirrorctl completion fish > ~/.config/fish/completions/mirrorctl.fish',
      does: 'install it for fish',
    },
  ],
  notes: [],

  async run(environment, input, flags) {
    const shell = SHELLS.find((known) => known === input.one('SHELL')) ?? SHELLS[0];
    const script = COMPLETION_SCRIPTS[shell];
    environment.print(
      flags.has('json') ? `${JSON.stringify({ shell, script })}\n` : script,
      'data',
    );
    return EXIT.ok;
  },
};

export const COMPLETION_SCRIPTS: Readonly<Record<Shell, string>> = {
  bash: `# Completion of mirrorctl for bash: source <(mirrorctl completion bash)
_mirrorctl() {
  local current=\${COMP_WORDS[COMP_CWORD]#=} typed word quoted
  local -a found
  # Without -r, read removes the backslashes of an earlier completion.
  IFS= read typed <<< "\${COMP_WORDS[COMP_CWORD]}"
  mapfile -t found < <("\${COMP_WORDS[0]}" __complete "\${COMP_WORDS[@]:1:COMP_CWORD-1}" "$typed" 2>/dev/null)
  COMPREPLY=()
  case \${found[0]} in
    :file | :directory)
      mapfile -t found < <(compgen "-\${found[0]:1:1}" -- "$current")
      # bash does not always quote these two characters in names of files.
      if [[ \${found[*]} != *['$\`']* ]]; then
        compopt -o filenames
        COMPREPLY=("\${found[@]}")
        return
      fi ;;
    *) found=("\${found[@]%%$'\\t'*}") ;;
  esac
  # After an opening quote, backslashes have another meaning.
  [[ \${current//\\\\?/} == *[\\'\\"]* ]] && return
  for word in "\${found[@]}"; do
    printf -v quoted %q "$word"
    [[ $current == '~/'* && $word == '~/'* ]] && quoted=\${quoted#\\\\} word=$HOME\${word:1}
    [[ $word == *['$\`']* && -d $word ]] && quoted+=/ && compopt -o nospace
    [[ $word == *= || $word == on. ]] && compopt -o nospace 2>/dev/null
    COMPREPLY+=("$quoted")
  done
}
complete -F _mirrorctl mirrorctl
`,
  zsh: `#compdef mirrorctl
# Completion of mirrorctl for zsh: mirrorctl completion zsh > ~/.zfunc/_mirrorctl
_mirrorctl() {
  local -a found candidates suffix
  local line
  found=("\${(@f)$("\${(Q)words[1]}" __complete "\${(@Q)words[2,CURRENT]}" 2>/dev/null)}")
  case $found[1] in
    :file) compset -P '(--|tls-)*='; _files ;;
    :directory) compset -P '(--|tls-)*='; _files -/ ;;
    ?*)
      for line in $found; do
        candidates+=("\${\${\${line%%$'\\t'*}//\\\\/\\\\\\\\}//:/\\\\:}:\${line#*$'\\t'}")
      done
      # A value or an event follows without a blank.
      [[ \${found[1]%%$'\\t'*} == (*=|on.) ]] && suffix=(-S '')
      _describe mirrorctl candidates "\${suffix[@]}" ;;
  esac
}
if [[ $funcstack[1] == _mirrorctl ]]; then _mirrorctl; else compdef _mirrorctl mirrorctl; fi
`,
  fish: `# Completion of mirrorctl for fish: mirrorctl completion fish > ~/.config/fish/completions/mirrorctl.fish
function __mirrorctl_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l flag (string match -r -- '^(?:--|tls-)[^=]+=' $current)
    set -l file (string replace -- "$flag" '' $current)
    set -l found ($words[1] __complete $words[2..-1] "$current" 2>/dev/null)
    switch "$found[1]"
        case :file
            complete -C "__mirrorctl_any_file $file" | string replace -r '^' -- "$flag"
        case :directory
            __fish_complete_directories $file | string replace -r '^' -- "$flag"
        case '*'
            string join \\n -- $found
    end
end
complete -c mirrorctl -f -a '(__mirrorctl_complete)'
`,
};
