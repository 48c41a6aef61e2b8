// SPDX-License-Identifier: Apache-2.0
// Formats the former behaviours of an upgraded installation. Nothing is truncated, because the end of a line may name a step.
import { printable } from '../text/terminal-text.ts'

interface FormerBehaviour {
  readonly name: string
  readonly kept: string
  readonly current: string
  readonly affected: readonly string[]
  readonly affectedCount: number
  readonly isAdoptable: boolean
  readonly steps: readonly string[]
}

export interface DefaultsReply {
  readonly data: readonly FormerBehaviour[]
  readonly warnings: readonly string[]
}

export interface AdoptionReply {
  readonly adopted: readonly string[]
  readonly remaining: readonly FormerBehaviour[]
}

const LABEL_COLUMNS = 'affects  '.length

export function defaultsText({ data, warnings }: DefaultsReply): string {
  const body = data.length === 0 ? 'no former behaviour applies here\n' : data.map((one) => behaviourText(one.name, one)).join('\n')
  return warnings.map((warning) => `warning: ${printable(warning)}\n`).join('') + body
}

export function adoptionText({ adopted, remaining }: AdoptionReply): string {
  const done = adopted.length === 0 ? 'nothing was adopted\n' : adopted.map((name) => `${printable(name)} is adopted\n`).join('')
  const left = remaining.map((one) => behaviourText(`${one.name} remains${adopted.includes(one.name) ? ' in part' : ''}`, one))
  return [done, ...left].join('\n')
}

function behaviourText(title: string, { name, kept, current, affected, affectedCount, isAdoptable, steps }: FormerBehaviour): string {
  const more = affectedCount > affected.length ? ` and ${affectedCount - affected.length} more` : ''
  const rows: readonly (readonly [label: string, text: string])[] = [
    ['now', kept],
    ['default', current],
    ['affects', affectedCount === 0 ? 'nothing yet' : affected.join(', ') + more],
    ...(isAdoptable ? [['adopt', `robustmq ctl cluster defaults adopt ${name}`] as const] : []),
    ...steps.map((step) => ['step', step] as const),
  ]
  return `${printable(title)}\n${rows.map(([label, text]) => `  ${label.padEnd(LABEL_COLUMNS)}${printable(text)}\n`).join('')}`
}
