// SPDX-License-Identifier: Apache-2.0
// Formats the effects of a change, one warning per line.
import type { Effect } from '#contract/change/effect'
import { printable } from './terminal-text.ts'
import { cellText } from './value-text.ts'

export const effectsText = (effects: readonly Effect[]): string => effects.map((effect) => `warning: ${effectText(effect)}\n`).join('')

export const dryRunText = (effects: readonly Effect[]): string => `${effectsText(effects)}dry run: nothing was changed\n`

export function effectText({ message, estimate: { topics, messages, bytes } = {}, isHeld }: Effect): string {
  const amounts = [
    countText(topics, 'topic'),
    countText(messages, 'message'),
    bytes === undefined ? [] : cellText(bytes, 'bytes', 0),
  ].flat()
  const about = amounts.length === 0 ? '' : ` (about ${amounts.join(', ')})`
  const hold = isHeld ? '; held until you confirm it, see robustmq ctl changes' : ''
  return printable(message) + about + hold
}

const countText = (count: number | undefined, noun: string): readonly string[] =>
  count === undefined ? [] : [`${count} ${noun}${count === 1 ? '' : 's'}`]

export const effectsIn = (reply: unknown): readonly Effect[] =>
  (reply as { readonly effects?: readonly Effect[] } | undefined)?.effects ?? []
