// SPDX-License-Identifier: Apache-2.0
// Fixed sequences of changes on one node. Before each change, every topic gets a message, which then outlives the default age.
import type { ConfigFile, Installation } from './installation.ts'
import type { Operation } from './operator.ts'

export interface RetentionScenario {
  readonly file: ConfigFile
  readonly changes: readonly ((installation: Installation) => Promise<Operation>)[]
}

/** 'a/2' and 'b/1' share packs, from which only the latter expires. */
const TABLES = [
  { filter: 'orders', max_age: '40s' },
  { filter: 'a/1', max_age: '40s' },
  { filter: 'a/2', archive: 'cold' },
  { filter: 'b/1', archive: 'cold', max_age: '6s' },
]
const FILE: ConfigFile = { tables: TABLES, ages: { default: '7s' } }
const ENTRY = { params: { name: 'one' } }

export const RETENTION_SCENARIOS = {
  'ages above and below the default are updated and withdrawn': {
    file: FILE,
    changes: [
      async (installation) => {
        const body = { order: 0, settings: { filter: 'a/1', max_age: '40s' } }
        await installation.request('PUT /topic-settings/{name}', { ...ENTRY, body })
        return { kind: 'set', named: [{ filter: 'a/1', ageMs: 40_000 }], detail: body }
      },
      async (installation) => {
        const body = { settings: { filter: 'a/1', max_qos: 1 } }
        await installation.request('PATCH /topic-settings/{name}', { ...ENTRY, body })
        return { kind: 'unrelated update', named: [], detail: body }
      },
      async (installation) => {
        const file = { ...FILE, tables: TABLES.filter(({ filter }) => filter !== 'orders') }
        await installation.reload(file)
        return { kind: 'reload', named: [], detail: file }
      },
    ],
  },
} satisfies Record<string, RetentionScenario>
