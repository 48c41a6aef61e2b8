// SPDX-License-Identifier: Apache-2.0
// Generates self-contained bash and zsh completion scripts from the command table.

import { CLUSTER_OPTIONS } from '../cluster/arguments.ts'
import { optionsOf as messageOptions } from '../message/message-options.ts'
import { longNames } from '../options.ts'
import { optionsOf } from './command-line.ts'
import { COMMANDS, commandsOf, NOUNS } from './commands.ts'

const CLUSTER = [
  'status',
  'token',
  'add',
  'promote',
  'remove',
  'rejoin',
  'drain',
  'wait',
  'transfer',
  'split',
  'splits',
  'cancel-split',
  'finalize',
  'upgrade-status',
]

/** Maps a command prefix to its completions: 'ctl clients' -> list show disconnect. */
function completionsByPrefix(): ReadonlyMap<string, readonly string[]> {
  const after = new Map<string, readonly string[]>([
    ['', ['ctl', 'pub', 'sub', '--config', '--set', '--check', '--print-config', '--hash-password', '--version', '--help']],
    ['ctl', [...NOUNS, 'cluster']],
    ['ctl cluster', [...CLUSTER, ...longNames(CLUSTER_OPTIONS)]],
  ])
  for (const verb of ['pub', 'sub'] as const) after.set(verb, longNames(messageOptions(verb)))
  for (const noun of NOUNS) {
    const commands = commandsOf(noun)
    if (commands[0]?.words !== noun) after.set(`ctl ${noun}`, [...commands.map(({ words }) => words.slice(noun.length + 1)), '--help'])
  }
  for (const command of COMMANDS)
    after.set(`ctl ${command.words}`, [...choices(command.operands[0]?.type), ...longNames(optionsOf(command))])
  return after
}

const choices = (form: unknown): readonly string[] => (Array.isArray(form) ? form : [])

/** Options with a fixed set of values. */
function optionChoices(): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, readonly string[]>()
  for (const { names, type } of COMMANDS.flatMap(optionsOf)) if (Array.isArray(type)) for (const name of names) found.set(name, type)
  return found
}

export function completionOf(shell: 'bash' | 'zsh'): string {
  const cases = [...completionsByPrefix()].map(([path, words]) => `    '${path}') words='${words.join(' ')}' ;;`).join('\n')
  const values = [...optionChoices()].map(([name, words]) => `    ${name}) words='${words.join(' ')}' ;;`).join('\n')
  return shell === 'bash' ? bashScript(cases, values) : zshScript(cases, values)
}

/** The script takes the words before the first option as the command, and completes file names after --config. */
const bashScript = (cases: string, values: string): string => `# source <(robustmq ctl completion bash)
_robustmq() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]} path= words= word at
  COMPREPLY=()
  for ((at = 1; at < COMP_CWORD; at++)); do
    word=\${COMP_WORDS[at]}
    [[ $word == -* ]] && break
    path+=\${path:+ }$word
  done
  case $previous in
    -c|--config) COMPREPLY=($(compgen -f -- "$current")); return ;;
${values}
  esac
  # After operands, the options of the command.
  while [[ -z $words ]]; do
    case $path in
${cases}
    esac
    [[ $path == *' '* ]] || break
    path=\${path% *}
  done
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o filenames -F _robustmq robustmq
`

const zshScript = (cases: string, values: string): string => `#compdef robustmq
# source <(robustmq ctl completion zsh)
_robustmq() {
  local previous=\${words[CURRENT-1]} line= found= word
  for word in \${words[2,CURRENT-1]}; do
    [[ $word == -* ]] && break
    line+=\${line:+ }$word
  done
  case $previous in
    -c|--config) _files; return ;;
${values.replaceAll(' words=', ' found=')}
  esac
  while [[ -z $found ]]; do
    case $line in
${cases.replaceAll(' words=', ' found=')}
    esac
    [[ $line == *' '* ]] || break
    line=\${line% *}
  done
  compadd -- \${=found}
}
compdef _robustmq robustmq
`
