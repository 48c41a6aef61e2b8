// SPDX-License-Identifier: Apache-2.0
// Checks that replicas at the same applied index have equal hashes (R51) and byte-identical keys and values (R41).
import type { SortedMap } from '../../port/sorted-map.ts'
import { SimFailure } from '../../world/world.ts'

export class StateBroken extends SimFailure {
  readonly checker = 'state'
}

/** Must match `src/meta/codec/key.ts`, `index-codec.ts` and `applied-codec.ts`. */
const TABLE = { applied: 1, barrier: 2, sessionCounter: 3, summary: 0x80, notices: 0x85 } as const
const INDEX_AT = 6

export class StateChecker {
  readonly #groups: readonly number[]
  /** The applied-index records, including their hashes, by group and index. */
  readonly #records = new Map<string, string>()
  /** Each group's applied-index key, and the record last seen under it by node. */
  readonly #applied: readonly { readonly group: number; readonly key: string; readonly seen: Map<number, Buffer> }[]

  constructor(groups: readonly number[]) {
    this.#groups = groups
    this.#applied = groups.map((group) => ({ group, key: keyOf(group, TABLE.applied), seen: new Map() }))
  }

  /** Call whenever a node's store may have changed. */
  look(node: number, stored: SortedMap): void {
    for (const { group, key, seen } of this.#applied) {
      const record = stored.get(key)
      if (record === undefined || record === seen.get(node)) continue
      seen.set(node, record)
      const at = `${group}/${indexOf(record)}`
      const bytes = record.toString('hex')
      const known = this.#records.get(at)
      if (known === undefined) this.#records.set(at, bytes)
      else if (known !== bytes) throw new StateBroken(`node ${node}: the state of group ${at} is ${bytes}, and elsewhere ${known}`)
    }
  }

  /** Compares the replicas that are at the same index. Returns whether all are. */
  compare(replicas: ReadonlyMap<number, SortedMap>): boolean {
    let agreed = true
    for (const group of this.#groups) {
      const firsts = new Map<string, { readonly node: number; readonly dump: string }>()
      for (const [node, stored] of replicas) {
        const record = stored.get(keyOf(group, TABLE.applied))
        if (record === undefined || isRebuilding(group, stored)) {
          agreed = false
          continue
        }
        const index = String(indexOf(record))
        const dump = dumpOf(group, stored)
        const first = firsts.get(index)
        if (first === undefined) firsts.set(index, { node, dump })
        else if (first.dump !== dump) throw new StateBroken(`group ${group} at ${index} differs: ${differenceOf(first, { node, dump })}`)
      }
      agreed &&= firsts.size === 1
    }
    return agreed
  }
}

const indexOf = (record: Buffer): bigint => record.readBigUInt64BE(INDEX_AT)

const isRebuilding = (group: number, stored: SortedMap): boolean =>
  stored.get(keyOf(group, TABLE.sessionCounter)) !== undefined && stored.get(keyOf(group, TABLE.summary)) === undefined

function keyOf(group: number, table: number): string {
  const key = Buffer.alloc(6)
  key.write('m')
  key.writeUInt32BE(group, 1)
  key.writeUInt8(table, 5)
  return key.toString('latin1')
}

/** Includes the derived index, whether maintained or rebuilt, but not the keys that depend on a replica's history. */
function dumpOf(group: number, stored: SortedMap): string {
  const lines: string[] = []
  const local = [keyOf(group, TABLE.barrier), keyOf(group, TABLE.summary)]
  stored.walk(keyOf(group, 0), keyOf(group, TABLE.notices), false, (key, value) => {
    if (!local.includes(key)) lines.push(`${Buffer.from(key, 'latin1').toString('hex')}=${value.toString('hex')}`)
    return true
  })
  return lines.join('\n')
}

interface Dump {
  readonly node: number
  readonly dump: string
}

function differenceOf(a: Dump, b: Dump): string {
  const [inA, inB] = [a.dump.split('\n'), b.dump.split('\n')]
  const only = (lines: string[], others: readonly string[]): string | undefined => lines.find((line) => !others.includes(line))
  return `only node ${a.node} has ${only(inA, inB)}, only node ${b.node} has ${only(inB, inA)}`
}
