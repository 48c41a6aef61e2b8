// SPDX-License-Identifier: Apache-2.0
// Formats a topic's explanation and held changes. Nothing is truncated, because the end of a line names the source or the loss.
import type { Effect } from '#contract/change/effect'
import { effectText } from '../text/effect-text.ts'
import { Table } from '../text/table.ts'
import { printable } from '../text/terminal-text.ts'
import { cellText } from '../text/value-text.ts'

interface Setting {
  readonly name: string
  readonly value: string
  readonly source: string
}

export interface ExplanationReply {
  readonly settings: readonly Setting[]
  readonly limits: readonly (Setting & { readonly removes: string; readonly heldBy?: string })[]
  readonly lifetime?: { readonly limit: string; readonly ms: number; readonly isEstimate: boolean }
}

export interface ChangeReply {
  readonly id: string
  readonly summary: string
  readonly changedAt: string
  readonly effects: readonly Effect[]
}

export function explanationText({ settings, limits, lifetime }: ExplanationReply): string {
  const settingRows = settings.map(({ name, value, source }) => [name, value, source])
  const limitRows = limits.map(({ name, value, removes, source, heldBy }) => [
    name,
    value,
    removes,
    heldBy === undefined ? source : `${source}, while change ${heldBy} is held`,
  ])
  const tables = [tableText(['SETTING', 'VALUE', 'SOURCE'], settingRows), tableText(['LIMIT', 'VALUE', 'REMOVES', 'SOURCE'], limitRows)]
  return [...tables, ...(lifetime === undefined ? [] : [lifetimeText(lifetime, limits)])].join('\n')
}

function lifetimeText({ limit, ms, isEstimate }: NonNullable<ExplanationReply['lifetime']>, limits: ExplanationReply['limits']): string {
  const messages = limits.find(({ name }) => name === limit)?.removes === 'consumed-messages' ? 'consumed messages' : 'messages'
  const [name, duration] = [printable(limit), cellText(ms / 1000, 'seconds', 0)]
  return isEstimate
    ? `At the recent write rate, the limit '${name}' will delete ${messages} after about ${duration}.\n`
    : `The limit '${name}' is reached, and deletes ${messages} after about ${duration}.\n`
}

export function changeText({ id, summary, changedAt, effects }: ChangeReply): string {
  const lines = effects.map(({ isHeld: _, ...effect }) => `  if confirmed: ${effectText(effect)}\n`)
  return `${printable(id)}  ${printable(summary)}\n  held since ${cellText(changedAt, 'time', 0)}\n${lines.join('')}`
}

function tableText(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const headings = titles.map((text) => ({ text, isNumber: false }))
  return new Table(headings, undefined).render(rows.map((row) => row.map(printable)))
}
