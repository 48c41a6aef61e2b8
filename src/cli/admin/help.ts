// SPDX-License-Identifier: Apache-2.0
// Generates the `--help` text of `robustmq ctl`: the overview, a noun's verbs, or one command.
import { helpTable, optionRows } from '../options.ts'
import type { Command } from './command.ts'
import { optionsOf } from './command-line.ts'
import { COMMANDS, commandsOf, findCommand, NOUNS } from './commands.ts'

const FOOTER = 'Exit codes: 0 success, 1 failure, 2 invalid usage or configuration.\n'

/** `about` is '' for the overview, a noun, or a full command name. */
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

${helpTable([...rows, ['cluster', 'status, token, add, promote, remove, rejoin, drain, wait, transfer, split, splits, cancel-split, finalize, upgrade-status']])}
robustmq ctl NOUN --help lists the verbs of a noun. The default verb is list or show.

Authentication: run robustmq ctl login, or set ROBUSTMQ_TOKEN to a token or an API key (name:secret). ROBUSTMQ_URL sets the address.
On a node's own machine, --config FILE or ROBUSTMQ_CONFIG supplies both the address and the credentials.
${FOOTER}`
}

function nounHelp(noun: string): string {
  const rows = commandsOf(noun).map((command): readonly [string, string] => [usageOf(command), command.text])
  return `Usage: robustmq ctl ${noun} VERB [OPTION]...\n\n${helpTable(rows)}\nrobustmq ctl ${noun} VERB --help shows the options.\n`
}

function commandHelp(command: Command): string {
  const operands = command.operands.map(({ name, help }) => [name, help] as const)
  const options = optionRows(optionsOf(command))
  return `Usage: robustmq ctl ${usageOf(command)} [OPTION]...\n\n${command.text}.\n\n${helpTable([...operands, ...options])}\n${FOOTER}`
}

/** Returns the command line for a route such as 'GET /clients/{clientId}', if there is one. */
export function commandLineOf(call: string): string | undefined {
  const command = COMMANDS.find((candidate) => candidate.call === call)
  return command && `robustmq ctl ${usageOf(command)}`
}

const usageOf = ({ words, operands }: Command): string =>
  [words, ...operands.map(({ name, isOptional }) => (isOptional ? `[${name}]` : name))].join(' ')
