// SPDX-License-Identifier: Apache-2.0
// Attributes the live heap and buffers of simulated nodes to the fields that hold them, from a heap snapshot. A slice counts with the whole
// buffer that it pins. Compiled code and the simulated disks, stores and backends are left out.
import { text } from 'node:stream/consumers'
import { getHeapSnapshot } from 'node:v8'
import { must } from '#base/assert'

export interface Held {
  heapBytes: number
  bufferBytes: number
}

/** By `ROLE Class.field`. A cache of a bounded class has that class in brackets. */
export type Reachable = ReadonlyMap<string, Readonly<Held>>

interface Snapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[]
      readonly node_types: readonly [readonly string[]]
      readonly edge_types: readonly [readonly string[]]
    }
  }
  readonly nodes: readonly number[]
  readonly edges: readonly number[]
  readonly strings: readonly string[]
}

const EDGE_FIELDS = 3
const CODE_TYPES = ['code', 'object shape', 'synthetic']
/** These lead to everything else in the process, are clients, or stand for disks. */
const EXCLUDED =
  /^(system \/ (NativeContext|SourceTextModule)|global\b|(Measurement|Immediate|require|Churn|Parser|Module|BuiltinModule|SimInode|SimDisk|SimKvStore|SortedMap|SimBackend|LogCollector)$)/
/** What only these hold, such as the callbacks of timers, is counted last, under the role `simulator` and without buffers. */
const SIMULATOR = /^(Sim[A-Z]\w*|World|Incarnation|Endpoint|Duplex\w+|Peer(Link|Network)|RpcNetwork|ClusterNode|BrokerCluster)$/
const BOUNDED = /^(BoundedMap|Lru)$/
/** Generic containers, whose retained size is attributed to the field that references them. */
const CONTAINERS = /^(Object|Array|Map|Set|Weak\w+|Promise|\w*Buffer|\w+Array|DataView|Ring|Heap|IdleKeys|RecordBatch|TailEntry|system .*)$/

class MeasuredRoots {}
/** A class of its own, so that a later snapshot can leave it out. */
class Measurement extends Map<string, Held> {}

/** `roots` has objects by role. What several roles share belongs to the first. */
export async function measureReachable(roots: Readonly<Record<string, unknown>>): Promise<Reachable> {
  const measured = Object.assign(new MeasuredRoots(), roots)
  const heap = new HeapGraph(JSON.parse(await text(getHeapSnapshot())) as Snapshot)
  const sizes = new Measurement()
  const seen = new Set<number>()
  const simulated: number[] = []

  const walk = (role: string, starts: readonly number[]): void => {
    const queue = starts.map((node) => ({ node, owner: role, isSettled: false }))
    for (const { node, owner, isSettled } of queue) {
      const name = heap.nameOf(node)
      const isInstance = heap.typeOf(node) === 'object'
      const isBounded = isInstance && !isSettled && BOUNDED.test(name)
      const isOwner = isInstance && !isSettled && !isBounded && !CONTAINERS.test(name)
      const own = isBounded ? `${owner} (${name})` : owner
      const held = sizes.get(own) ?? { heapBytes: 0, bufferBytes: 0 }
      sizes.set(own, held)
      if (heap.typeOf(node) !== 'native') held.heapBytes += heap.sizeOf(node)
      else if (role !== 'simulator') held.bufferBytes += heap.sizeOf(node)
      for (const { field, to } of heap.edgesOf(node)) {
        if (seen.has(to)) continue
        seen.add(to)
        const type = heap.typeOf(to)
        const target = type.endsWith('string') ? '' : heap.nameOf(to)
        if (CODE_TYPES.includes(type) || EXCLUDED.test(target)) continue
        if (role !== 'simulator' && type === 'object' && SIMULATOR.test(target)) simulated.push(to)
        else queue.push({ node: to, owner: isOwner ? `${role} ${name}.${field ?? ''}` : own, isSettled: isSettled || isBounded })
      }
    }
  }

  const edges = [...heap.edgesOf(heap.instanceOf(MeasuredRoots.name))]
  for (const role of Object.keys(measured))
    walk(role, [
      must(
        edges.find(({ field }) => field === role),
        'the snapshot has the roots',
      ).to,
    ])
  walk('simulator', simulated)
  return sizes
}

/** A node is its number in the snapshot. */
class HeapGraph {
  readonly #snapshot: Snapshot
  readonly #fields: readonly string[]
  /** For each node and one past the last, the offset of its first edge. */
  readonly #firstEdges = [0]

  constructor(snapshot: Snapshot) {
    this.#snapshot = snapshot
    this.#fields = snapshot.snapshot.meta.node_fields
    for (let node = 0; node < snapshot.nodes.length / this.#fields.length; node++)
      this.#firstEdges.push((this.#firstEdges[node] as number) + EDGE_FIELDS * this.#field(node, 'edge_count'))
  }

  typeOf(node: number): string {
    return this.#snapshot.snapshot.meta.node_types[0][this.#field(node, 'type')] as string
  }

  nameOf(node: number): string {
    return this.#snapshot.strings[this.#field(node, 'name')] as string
  }

  sizeOf(node: number): number {
    return this.#field(node, 'self_size')
  }

  instanceOf(name: string): number {
    return this.#firstEdges.slice(1).findIndex((_, node) => this.nameOf(node) === name && this.typeOf(node) === 'object')
  }

  /** Without weak references. */
  *edgesOf(node: number): Generator<{ readonly field: string | undefined; readonly to: number }> {
    const { edges, strings, snapshot } = this.#snapshot
    for (let at = this.#firstEdges[node] as number; at < (this.#firstEdges[node + 1] as number); at += EDGE_FIELDS) {
      const type = snapshot.meta.edge_types[0][edges[at] as number]
      const field = type === 'property' ? strings[edges[at + 1] as number] : undefined
      if (type !== 'weak' && field !== '__proto__') yield { field, to: (edges[at + 2] as number) / this.#fields.length }
    }
  }

  #field(node: number, name: string): number {
    return this.#snapshot.nodes[node * this.#fields.length + this.#fields.indexOf(name)] as number
  }
}
