// SPDX-License-Identifier: Apache-2.0
// Renders the reference page of `robustmq ctl` from its command table.
import type { Command } from '../src/cli/admin/command.ts'
import { COMMON_OPTIONS, isClusterOperation, optionsOf, parseCommandLine } from '../src/cli/admin/command-line.ts'
import { COMMANDS, commandsOf, findCommand } from '../src/cli/admin/commands.ts'
import { describeCommand, usageOf } from '../src/cli/admin/help.ts'
import { NOUNS, NOUNS_BY_TASK } from '../src/cli/admin/nouns.ts'
import { VERBS } from '../src/cli/admin/verbs.ts'
import { CLUSTER_OPTIONS, CLUSTER_VERBS } from '../src/cli/cluster/arguments.ts'
import { longNames, type Option, optionRows } from '../src/cli/options.ts'

export const CTL_PAGE = 'docs/reference/ctl.md'

const code = (text: string): string => `\`${text}\``
const prose = (text: string): string => text.replaceAll(/[<*$]/g, '\\$&')
const row = (cells: readonly string[]): string => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`

const table = (headings: readonly string[], rows: readonly (readonly [string, string])[]): string =>
  [row(headings), '|---|---|', ...rows.map(([name, text]) => row([code(name), prose(text)]))].join('\n')

/** Options such as --watch, which a command gets by its kind. */
const sharedOptions = (command: Command): readonly Option[] =>
  optionsOf(command).filter((option) => !command.options.includes(option) && !COMMON_OPTIONS.includes(option))

function commandItem(command: Command): string {
  const { summary, example } = describeCommand(command)
  const usage = [usageOf(command), ...longNames(sharedOptions(command)).map((name) => `[${name}]`)].join(' ')
  const parameters = [...command.operands.map(({ name, help }) => [name, help] as const), ...optionRows(command.options)]
  return [
    `- **${code(usage)}**: ${prose(summary)}.`,
    ...parameters.map(([name, help]) => `  - ${code(name)}: ${prose(help)}`),
    ...(example === undefined ? [] : [`  - Example: ${code(example)}`]),
  ].join('\n')
}

/** Asks the parser, so that the page cannot disagree with it. */
function defaultVerbText(): string {
  const exceptions = NOUNS.flatMap((noun) => {
    if (isClusterOperation([noun])) return `${code(noun)} needs a verb`
    const line = parseCommandLine([noun])
    const words = line.kind === 'command' ? line.command.words : line.about
    const usual = ['list', 'show'].map((verb) => findCommand(`${noun} ${verb}`)).find(Boolean) ?? findCommand(noun)
    if (words === usual?.words) return []
    return words === noun ? `${code(noun)} needs a verb` : `${code(noun)} runs ${code(words.slice(noun.length + 1))}`
  })
  return `Without a verb, a noun that has verbs runs \`list\`, or else \`show\`. The exceptions: ${exceptions.join(', ')}.`
}

const nounSection = (noun: string): readonly string[] => [
  `### ctl ${noun}`,
  commandsOf(noun).map(commandItem).join('\n'),
  ...(noun === 'cluster'
    ? [
        "These verbs reach the nodes directly. They need a member's configuration instead of a login or context, and take only these options.",
        table(['Verb', 'Description'], CLUSTER_VERBS),
        table(['Option', 'Description'], optionRows(CLUSTER_OPTIONS)),
      ]
    : []),
]

export const renderCtlReference = (): string =>
  `${[
    '# ctl commands',
    '<!-- Generated from src/cli by "npm run config". Do not edit. -->',
    'Every command of `robustmq ctl NOUN [VERB] [OPTION]...`. The [guide](../guide/README.md) shows the common tasks.',
    Array.from(NOUNS_BY_TASK, ([task, nouns]) => `- **${task}**: ${nouns.map((noun) => `[${noun}](#ctl-${noun})`).join(', ')}`).join('\n'),
    'Exit codes are 0 for success, 1 for failure, and 2 for invalid usage or configuration.',
    '## Verbs',
    defaultVerbText(),
    table(
      ['Verb', 'Meaning'],
      Array.from(VERBS, ([verb, { meaning }]) => [verb, meaning]),
    ),
    '## Common options',
    table(['Option', 'Description'], optionRows(COMMON_OPTIONS)),
    'These apply to the commands that name them:',
    table(['Option', 'Description'], optionRows([...new Set(COMMANDS.flatMap(sharedOptions))])),
    ...[...NOUNS_BY_TASK].flatMap(([task, nouns]) => [`## ${task}`, ...nouns.flatMap(nounSection)]),
  ].join('\n\n')}\n`
