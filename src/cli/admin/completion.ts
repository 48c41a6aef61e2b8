// SPDX-License-Identifier: Apache-2.0
// Generates completion scripts for bash, zsh and fish from the tables of all subcommands.
//
// Each script has the same table of command prefixes. It extends the prefix by every typed word that leads to another entry, and so
// skips options and operands. Where no word matches, it completes file names.
import { BENCH_OPTIONS, SCENARIOS } from '../bench/bench-options.ts'
import { CLUSTER_OPTIONS, CLUSTER_VERB_NAMES } from '../cluster/arguments.ts'
import { IMPORTERS } from '../import/import-command.ts'
import { optionsOf as messageOptions } from '../message/message-options.ts'
import { longNames, type Option } from '../options.ts'
import { COMMON_OPTIONS, optionsOf } from './command-line.ts'
import { COMMANDS } from './commands.ts'
import { NOUNS } from './nouns.ts'

/** A prefix such as 'ctl clients', and the words that may follow it. */
type Entry = readonly [prefix: string, words: string]

const NODE_OPTIONS = '--config --set --create-secret --check --print-config --hash-password --version --verbose --help'
const CONTEXT_NAMES = "robustmq ctl contexts list 2>/dev/null | awk 'NR > 1 { print $1 }'"

const choicesOf = (type: unknown): readonly string[] => (Array.isArray(type) ? type : [])

/** The entry of a command, and one for each of its own options that has fixed values. */
const entriesOf = (prefix: string, words: readonly string[], options: readonly Option[]): readonly Entry[] => [
  [prefix, [...new Set([...words, ...longNames(options), '--help'])].join(' ')],
  ...options
    .filter((option) => Array.isArray(option.type) && !COMMON_OPTIONS.includes(option))
    .flatMap(({ names, type }) => names.map((name): Entry => [`${prefix} ${name}`, choicesOf(type).join(' ')])),
]

/** The words that continue `prefix` in the names of the commands. */
const wordsAfter = (prefix: string): readonly string[] =>
  COMMANDS.flatMap(({ words }) => (words.startsWith(`${prefix} `) ? words.slice(prefix.length + 1).split(' ', 1) : []))

function nounEntries(noun: string): readonly Entry[] {
  const verbs = wordsAfter(noun)
  if (noun === 'cluster')
    return [
      ...entriesOf('ctl cluster', [...CLUSTER_VERB_NAMES, ...verbs], CLUSTER_OPTIONS),
      ...CLUSTER_VERB_NAMES.flatMap((verb) => entriesOf(`ctl cluster ${verb}`, [], CLUSTER_OPTIONS)),
    ]
  return verbs.length === 0 ? [] : entriesOf(`ctl ${noun}`, verbs, [])
}

const allEntries = (): readonly Entry[] => [
  ['', `ctl pub sub bench import restore recover ${NODE_OPTIONS}`],
  ['restore', '--config --set --check --at --archive --point --cluster --allow-partial --trial --take-over --help'],
  ['recover', '--config --set --help'],
  ...entriesOf('pub', [], messageOptions('pub')),
  ...entriesOf('sub', [], messageOptions('sub')),
  ...entriesOf('bench', SCENARIOS, []),
  ...SCENARIOS.flatMap((scenario) => entriesOf(`bench ${scenario}`, [], BENCH_OPTIONS)),
  ['import', `${IMPORTERS.map(({ name }) => name).join(' ')} --help`],
  ...IMPORTERS.flatMap(({ name, options }) => entriesOf(`import ${name}`, [], options)),
  ...entriesOf('ctl', [...NOUNS, 'help'], COMMON_OPTIONS),
  ...entriesOf('ctl help', [...NOUNS, 'verbs'], []),
  ...NOUNS.flatMap(nounEntries),
  ...COMMANDS.flatMap((command) =>
    entriesOf(`ctl ${command.words}`, [...wordsAfter(command.words), ...choicesOf(command.operands[0]?.type)], optionsOf(command)),
  ),
]

export function completionOf(shell: string): string {
  if (shell === 'fish') return fishScript(allEntries())
  return (shell === 'zsh' ? zshScript : bashScript)(sharedFunctions(allEntries()))
}

/** For bash and zsh. `_robustmq_next WORD...` prints what may follow the words. */
const sharedFunctions = (entries: readonly Entry[]): string => `_robustmq_entry() {
  case $1 in
${entries.map(([prefix, words]) => `    '${prefix}') words='${words}' ;;`).join('\n')}
    *) return 1 ;;
  esac
}
_robustmq_next() {
  local prefix= word= words
  for word in "$@"; do
    [[ $word != -* ]] && _robustmq_entry "\${prefix:+$prefix }$word" && prefix=\${prefix:+$prefix }$word
  done
  case "$prefix $word" in
    *' --config'|*' --file'|' -c'|ctl*' -c') ;;
    ctl*' --output'|ctl*' -o') echo table json ;;
    ctl*' --context'|'ctl contexts use use'|'ctl contexts delete delete') ${CONTEXT_NAMES} ;;
    *) _robustmq_entry "$prefix $word" || _robustmq_entry "$prefix"; echo "$words" ;;
  esac
}`

const bashScript = (functions: string): string => `# source <(robustmq ctl completion bash)
${functions}
_robustmq() {
  COMPREPLY=($(compgen -W "$(_robustmq_next "\${COMP_WORDS[@]:1:COMP_CWORD-1}")" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _robustmq robustmq
`

/** zsh reserves the variable `words` for the command line. */
const zshScript = (functions: string): string => `#compdef robustmq
# source <(robustmq ctl completion zsh)
${functions.replaceAll(/\bwords\b/g, 'found')}
_robustmq() {
  compadd -- $(_robustmq_next \${words[2,CURRENT-1]}) || _files
}
compdef _robustmq robustmq
`

const fishScript = (entries: readonly Entry[]): string => `# robustmq ctl completion fish | source
function _robustmq_entry
  switch "$argv"
${entries.map(([prefix, words]) => `    case '${prefix}'; printf '%s\\n' ${words}`).join('\n')}
    case '*'; return 1
  end
end
function _robustmq_next
  set -l prefix
  for word in (string match -v -- '-*' $argv[2..] -)
    _robustmq_entry $prefix $word >/dev/null; and set -a prefix $word
  end
  switch "$prefix $argv[-1]"
    case '* --config' '* --file' ' -c' 'ctl* -c'
    case 'ctl* --output' 'ctl* -o'; printf '%s\\n' table json
    case 'ctl* --context' 'ctl contexts use use' 'ctl contexts delete delete'; ${CONTEXT_NAMES}
    case '*'; _robustmq_entry $prefix $argv[-1]; or _robustmq_entry $prefix
  end
end
function _robustmq
  set -l typed (commandline -ct)
  _robustmq_next (commandline -opc) | string match -- "$typed*"; or __fish_complete_path "$typed"
end
complete -c robustmq -f -a '(_robustmq)'
`
