// SPDX-License-Identifier: Apache-2.0
// A view stores nothing under its name, so retention settings on that name would not apply to its messages.
import { DEFAULT_TENANT_NAME } from '../../tenant-name.ts'
import type { Conflict } from '../config-error.ts'
import { type Config, rowPath } from '../schema.ts'

type Row = Config['topic'][number]

const RETENTION_KEYS = ['maxAge', 'maxBytes', 'maxMessages', 'messageExpiry', 'unread', 'archive', 'keepLocal'] as const

export const retainsViewName = (row: Partial<Row>, view: { readonly name: string; readonly filter: string }): boolean =>
  row.filter === view.name && view.name !== view.filter && RETENTION_KEYS.some((key) => row[key] !== undefined)

export const checkViewRetention = ({ topic, kafka, rocketmq }: Config): readonly Conflict[] =>
  topic.flatMap((row, index) => {
    const view = [...kafka.topic, ...rocketmq.topic].find(
      (one) => (one.tenant ?? DEFAULT_TENANT_NAME) === DEFAULT_TENANT_NAME && retainsViewName(row, one),
    )
    if (view === undefined) return []
    const expected = `"${view.filter}": "${view.name}" is a view of those topics, and retention applies to them, not to its name`
    return { path: `${rowPath('topic', index)}.filter`, expected }
  })
