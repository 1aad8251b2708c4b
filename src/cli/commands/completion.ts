// `completion` generates a shell completion script from the command definitions.
import { Argument, Command } from 'commander'
import {
  type ArgumentDescription,
  type CommandDescription,
  describeCommands,
  type OptionDescription,
  type ValueKind,
  withSubcommands,
} from '../completion/describe-commands.ts'
import { type CommandContext, write } from '../io.ts'

const examples = `
Examples:
  # bash: add this line to ~/.bashrc
  $ eval "$(glyn-node completion bash)"

  # zsh: add this line to ~/.zshrc, after compinit
  $ eval "$(glyn-node completion zsh)"

  # fish: run this once
  $ glyn-node completion fish > ~/.config/fish/completions/glyn-node.fish

The script completes commands, options, fixed values, files and folders. It
never contacts a node.`

const scripts: Readonly<Record<string, (root: CommandDescription) => string>> = {
  bash: root => bashScript(root),
  zsh: root => zshScript(root),
  fish: root => fishScript(root),
}

/** `loadProgram` returns the whole program with every command loaded. */
export function createCompletionCommand(
  { io }: CommandContext,
  loadProgram: () => Promise<Command>,
): Command {
  return new Command('completion')
    .description('Prints a shell completion script.')
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(scripts)))
    .addHelpText('after', examples)
    .action(async (shell: string) => {
      const script = scripts[shell]?.(describeCommands(await loadProgram()))
      if (script !== undefined) await write(io.stdout, script)
    })
}

// The fish script has one line per candidate word, conditional on the preceding command.

function fishScript(root: CommandDescription): string {
  const all = withSubcommands(root)
  return `# Completion of glyn-node for fish.

# Succeeds if the arguments are the subcommands typed so far.
function __glyn_node_at
  set -l at
  for word in (commandline -opc)[2..]
    if contains -- (string join -- ' ' $at $word) ${all
      .slice(1)
      .map(({ path }) => quote(path.join(' ')))
      .join(' ')}
      set -a at $word
    end
  end
  test "$at" = "$argv"
end

complete -c glyn-node -f
${all.flatMap(linesOf).join('\n')}
`
}

function linesOf({ path, commands, options, positionals }: CommandDescription): string[] {
  const when = `complete -c glyn-node -n ${quote(['__glyn_node_at', ...path].join(' '))}`
  return [
    ...commands.map(child => `${when} -a ${child.path.at(-1)} -d ${quote(child.summary)}`),
    ...options.map(option => `${when} ${optionArguments(option)}`),
    ...positionals.flatMap(kind => positionalArguments(kind).map(words => `${when} ${words}`)),
  ]
}

function optionArguments({ names, text, value }: OptionDescription): string {
  const flags = names.map(name => (name.startsWith('--') ? `-l ${name.slice(2)}` : `-s ${name.slice(1)}`))
  return [...flags, ...(value === null ? [] : [valueArguments(value)]), `-d ${quote(text)}`].join(' ')
}

function valueArguments(kind: ValueKind): string {
  if (kind === 'file') return '-r -F'
  if (kind === 'folder') return `-x -a '(__fish_complete_directories)'`
  return kind === 'text' ? '-x' : `-x -a ${quote(kind.join(' '))}`
}

function positionalArguments({ kind }: ArgumentDescription): string[] {
  if (kind === 'text') return []
  return kind === 'file' ? ['-F'] : [valueArguments(kind).replace('-x ', '')]
}

const quote = (text: string): string => `'${text.replaceAll('\\', '\\\\').replaceAll("'", "\\'")}'`

// The zsh script has one function per command, which passes the candidates to _arguments.

/** The script can be sourced after compinit, or saved as `_glyn-node` in a folder on fpath. */
const zshScript = (root: CommandDescription): string => `#compdef glyn-node
# Completion of glyn-node for zsh.

${withSubcommands(root).map(functionFor).join('\n\n')}

if [[ "\${funcstack[1]}" == _glyn-node ]]; then
  _glyn-node "$@"
else
  compdef _glyn-node glyn-node
fi
`

const nameOf = (path: readonly string[]): string => ['_glyn-node', ...path].join('-')

function functionFor({ path, commands, options, positionals }: CommandDescription): string {
  const specs = options.map(optionSpec)
  if (commands.length === 0) {
    const own = positionals.map(
      ({ name, kind, isRepeatable }) =>
        `'${isRepeatable ? '*' : ''}:${escaped(name)}:${kind === 'text' ? anyWord : actionOf(kind)}'`,
    )
    return `${nameOf(path)}() {
  _arguments ${[...specs, ...own].map(spec => `\\\n    ${spec}`).join(' ')}
}`
  }
  const list = commands.map(child => `    '${child.path.at(-1)}:${escaped(child.summary)}'`)
  const cases = commands.map(child => `      ${child.path.at(-1)}) ${nameOf(child.path)} ;;`)
  // A word that is not a subcommand is this command's own argument. Options may still follow it.
  const [first] = positionals
  const other = first === undefined || first.kind === 'text' ? '' : `; ${actionOf(first.kind)}`
  return `${nameOf(path)}() {
  local curcontext="$curcontext" state line
  local -a commands options
  typeset -A opt_args
  commands=(
${list.join('\n')}
  )
  options=(
${specs.map(spec => `    ${spec}`).join('\n')}
  )
  _arguments -C "\${options[@]}" '1: :->command' '*:: :->rest'
  case "$state" in
    command) _describe -t commands command commands${other} ;;
    rest) case "$line[1]" in
${cases.join('\n')}
      *) _arguments "\${options[@]}" '*: :${anyWord}' ;;
    esac ;;
  esac
}`
}

/** An empty candidate list. Without it, zsh shows a message and then does not insert options either. */
const anyWord = '()'

function optionSpec({ names, text, value, isRepeatable }: OptionDescription): string {
  const described = `[${escaped(text)}]${value === null ? '' : `: :${actionOf(value)}`}`
  const form = (name: string): string => (value !== null && name.startsWith('--') ? `${name}=` : name)
  if (isRepeatable) return names.map(name => `'*${form(name)}${described}'`).join(' ')
  // Each name excludes the others.
  return names.map(name => `'(${names.join(' ')})${form(name)}${described}'`).join(' ')
}

function actionOf(kind: ValueKind): string {
  if (kind === 'file') return '_files'
  if (kind === 'folder') return '_files -/'
  return kind === 'text' ? ' ' : `(${kind.join(' ')})`
}

const escaped = (text: string): string =>
  text.replaceAll(/[\\[\]:]/g, character => `\\${character}`).replaceAll("'", `'\\''`)

// The bash script works from bash 3.2, which macOS ships, and does not need the bash-completion package.

/** Generates a table of all commands and a function that matches the command line against it. */
const bashScript = (root: CommandDescription): string => `# Completion of glyn-node for bash.

# Sets the candidates for a command. A value or positional is @file, @folder, words separated by |, or empty for any text.
_glyn_node_at() {
  case "$1" in
${withSubcommands(root).map(rowOf).join('\n')}
  esac
}

${walk}
complete -F _glyn_node glyn-node
`

function rowOf({ path, commands, options, positionals }: CommandDescription): string {
  const values = options.flatMap(({ names, value }) =>
    value === null ? [] : names.map(name => `${name}=${encode(value)}`),
  )
  const kinds = positionals.map(({ kind, isRepeatable }) => `'${encode(kind)}${isRepeatable ? '...' : ''}'`)
  return `    '${path.join(' ')}')
      commands='${commands.map(child => child.path.at(-1)).join(' ')}'
      options='${options.flatMap(({ names }) => names).join(' ')}'
      values=' ${values.join(' ')} '
      positionals=(${kinds.join(' ')}) ;;`
}

function encode(kind: ValueKind): string {
  if (kind === 'text') return ''
  return typeof kind === 'string' ? `@${kind}` : kind.join('|')
}

// COMP_WORDS splits at = and :, which are common in addresses and key=value pairs, so the script splits at whitespace
// instead.
const walk = `_glyn_node() {
  local commands options values positionals words word current kind='' option='' prefix='' at='' position=0 last
  local line="\${COMP_LINE:0:$COMP_POINT}"
  COMPREPLY=()
  read -ra words <<< "$line"
  case "$line" in *[[:blank:]]) words+=('') ;; esac
  last=$((\${#words[@]} - 1))
  current="\${words[last]}"
  _glyn_node_at ''
  for word in "\${words[@]:1:last-1}"; do
    if [[ -n "$option" ]]; then
      option=''
    elif [[ "$word" == -* ]]; then
      if [[ "$values" == *" $word="* ]]; then option="$word"; fi
    elif [[ $position == 0 && " $commands " == *" $word "* ]]; then
      at="\${at:+$at }$word"
      _glyn_node_at "$at"
    else
      position=$((position + 1))
    fi
  done
  if [[ -z "$option" && "$current" == --*=* ]]; then
    option="\${current%%=*}"
    current="\${current#*=}"
    if [[ "$COMP_WORDBREAKS" != *=* ]]; then prefix="$option="; fi
  fi
  if [[ -n "$option" ]]; then
    if [[ "$values" != *" $option="* ]]; then return; fi
    kind="\${values#* $option=}"
    kind="\${kind%% *}"
  elif [[ "$current" == -* ]]; then
    COMPREPLY=($(compgen -W "$options" -- "$current"))
    return
  else
    if [[ $position == 0 ]]; then COMPREPLY=($(compgen -W "$commands" -- "$current")); fi
    last=$((\${#positionals[@]} - 1))
    if [[ $last -ge 0 && $position -gt $last && "\${positionals[last]}" == *... ]]; then position=$last; fi
    kind="\${positionals[position]-}"
    kind="\${kind%...}"
  fi
  # Let bash complete and quote file names. Old versions lack compopt, and fall back to compgen.
  case "$kind" in
    @file) compopt -o default 2> /dev/null || COMPREPLY+=($(compgen -f -P "$prefix" -- "$current")) ;;
    @folder) compopt -o dirnames 2> /dev/null || COMPREPLY+=($(compgen -d -P "$prefix" -- "$current")) ;;
    ?*) COMPREPLY+=($(compgen -W "\${kind//|/ }" -P "$prefix" -- "$current")) ;;
  esac
}`
