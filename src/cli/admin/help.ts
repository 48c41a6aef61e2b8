// SPDX-License-Identifier: Apache-2.0
// Generates the `--help` text of `robustmq ctl`: the overview, a noun's verbs, or one command.
import { CLUSTER_OPTIONS, CLUSTER_VERBS } from '../cluster/arguments.ts'
import { helpTable, optionRows, wrapHelp } from '../options.ts'
import type { Command } from './command.ts'
import { optionsOf } from './command-line.ts'
import { COMMANDS, commandsOf, findCommand } from './commands.ts'
import { NOUNS_BY_TASK } from './nouns.ts'
import { VERBS } from './verbs.ts'

const FOOTER = 'Exit codes: 0 success, 1 failure, 2 invalid usage or configuration.\n'

/** `about` is '' for the overview, 'verbs', a noun, or a full command name. */
export function helpText(about: string): string {
  if (about === '') return overview()
  if (about === 'verbs')
    return `A verb means the same for every noun:\n\n${helpTable(Array.from(VERBS, ([verb, { meaning }]) => [verb, meaning]))}`
  if (about === 'cluster') return clusterHelp()
  const command = findCommand(about)
  return command === undefined ? nounHelp(about) : commandHelp(command)
}

const overview = (): string => `Usage: robustmq ctl NOUN [VERB] [OPTION]...     (default verb: list or show)

${helpTable(Array.from(NOUNS_BY_TASK, ([task, nouns]) => [task, nouns.join(' ')]))}
Start with robustmq ctl login, or add --config FILE on a node's own machine.
Scripts can set ROBUSTMQ_URL, and ROBUSTMQ_TOKEN to an API key (name:secret).
More: robustmq ctl NOUN [VERB] --help, and robustmq ctl help verbs.
`

const verbTable = (noun: string): string =>
  helpTable(commandsOf(noun).map((command) => [command.words.replace(new RegExp(`^${noun} `), ''), describeCommand(command).summary]))

const nounHelp = (noun: string): string =>
  `Usage: robustmq ctl ${noun} VERB [OPTION]...\n\n${verbTable(noun)}\nAdd --help after a verb for its arguments and options.\n`

const clusterHelp = (): string => `Usage: robustmq ctl cluster VERB --config FILE [OPTION]...

These verbs reach the nodes directly, and need no login. They are idempotent:
repeat a failed command to finish it.
${helpTable(CLUSTER_VERBS)}
${helpTable(optionRows(CLUSTER_OPTIONS))}
These use the admin API, and have their own --help:
${verbTable('cluster')}
${FOOTER}`

function commandHelp(command: Command): string {
  const { summary, example } = describeCommand(command)
  const operands = command.operands.map(({ name, help }) => [name, help] as const)
  return [
    `Usage: ${wrapHelp(`robustmq ctl ${usageOf(command)} [OPTION]...`, 'Usage: '.length)}\n`,
    `${wrapHelp(`${summary}.`)}\n`,
    ...(example === undefined ? [] : [`  ${wrapHelp(example, 4).replaceAll('\n    ', ' \\\n  ')}\n`]),
    helpTable([...operands, ...optionRows(optionsOf(command))]),
    FOOTER,
  ].join('\n')
}

/** A command's text may end in an example: 'Declare a queue: queues create orders'. */
export function describeCommand({ text, words }: Command): { readonly summary: string; readonly example: string | undefined } {
  const [summary = '', operands] = text.split(`: ${words} `)
  return { summary, example: operands && `robustmq ctl ${words} ${operands}` }
}

/** Returns the command line for a route such as 'GET /clients/{clientId}', if there is one. */
export function commandLineOf(call: string): string | undefined {
  const command = COMMANDS.find((candidate) => candidate.call === call)
  return command && `robustmq ctl ${usageOf(command)}`
}

export const usageOf = ({ words, operands }: Command): string =>
  [words, ...operands.map(({ name, isOptional }) => (isOptional ? `[${name}]` : name))].join(' ')
