// SPDX-License-Identifier: Apache-2.0
// What `--help` says about all commands, those of a noun, and one.
import { helpTable, optionRows } from '../options.ts'
import type { Command } from './command.ts'
import { findCommand, optionsOf } from './command-line.ts'
import { COMMANDS, commandsOf, NOUNS } from './commands.ts'

const FOOT = 'Exit codes: 0 done, 1 failed, 2 wrong usage or configuration.\n'

/** `about`: '' for everything, 'clients', 'clients list'. */
export function helpText(about: string): string {
  if (about === '') return overview()
  const command = findCommand(about)
  return command === undefined ? nounHelp(about) : commandHelp(command)
}

function overview(): string {
  const rows = NOUNS.map((noun): readonly [string, string] => {
    const [first, ...more] = commandsOf(noun)
    const verbs = commandsOf(noun).map(({ words }) => words.slice(noun.length + 1))
    return [noun, more.length === 0 ? (first?.text ?? '') : verbs.join(', ')]
  })
  return `Usage: robustmq ctl NOUN [VERB] [OPTION]...

${helpTable([...rows, ['cluster', 'status, token, add, promote, remove, drain, wait, transfer: members of the cluster; ctl cluster --help']])}
robustmq ctl NOUN --help explains the commands of a noun. A noun alone lists or shows what it names.

Who asks: robustmq ctl login keeps a login; ROBUSTMQ_TOKEN holds a token, or an API key as name:secret; ROBUSTMQ_URL is the address. On the machine of a node
--config FILE is enough: it names the address and the place of the first password.
${FOOT}`
}

function nounHelp(noun: string): string {
  const rows = COMMANDS.filter(({ words }) => words.startsWith(`${noun} `)).map((command): readonly [string, string] => [
    usageOf(command),
    command.text,
  ])
  return `Usage: robustmq ctl ${noun} VERB [OPTION]...\n\n${helpTable(rows)}\nrobustmq ctl ${noun} VERB --help shows the options.\n`
}

function commandHelp(command: Command): string {
  const operands = command.operands.map(({ name, help }) => [name, help] as const)
  const options = optionRows(optionsOf(command))
  return `Usage: robustmq ctl ${usageOf(command)} [OPTION]...\n\n${command.text}.\n\n${helpTable([...operands, ...options])}\n${FOOT}`
}

/** What a person types for a call such as 'GET /clients/{clientId}'; undefined when no command makes it. */
export function commandLineOf(call: string): string | undefined {
  const command = COMMANDS.find((candidate) => candidate.call === call)
  return command && `robustmq ctl ${usageOf(command)}`
}

const usageOf = ({ words, operands }: Command): string =>
  [words, ...operands.map(({ name, isOptional }) => (isOptional ? `[${name}]` : name))].join(' ')
