// SPDX-License-Identifier: Apache-2.0
// Counts what the nodes of a simulated cluster do, summed over all of them.
import type { HeapProfiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import type { Ports } from '#base/port/ports'
import { sharedGroupsOf } from '../cluster/broker/broker-program.ts'
import { DuplexSide } from '../cluster/duplex/duplex-side.ts'
import { PeerLink } from '../cluster/network/peer-link.ts'
import { Endpoint } from '../port/connection.ts'
import type { DiskOperation, SimDisk } from '../port/disk.ts'
import type { ReplicaCluster } from '../replica/replica-cluster.ts'

/** `commits` are Raft entries, each counted once. `reads` and `scans` are calls to the key-value store, and `keys` are written to it. */
const ZERO = { commits: 0, fsyncs: 0, reads: 0, scans: 0, keys: 0, clientWrites: 0, peerWrites: 0, heapBytes: 0 }
export type Counts = typeof ZERO

const SAMPLING = { samplingInterval: 2048, includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }
const BUILD = new URL('../../../', import.meta.url).href

const counts = { ...ZERO }

/** Adds to a count on every call of a method. */
function count<Target, Method extends keyof Target>(
  name: keyof Counts,
  target: Target,
  method: Method,
  amount: (self: Target, first: never) => number = () => 1,
): void {
  const original = target[method] as (...args: never[]) => unknown
  target[method] = function (this: Target, ...args: [never]) {
    counts[name] += amount(this, args[0])
    return original.apply(this, args)
  } as Target[Method]
}

count('clientWrites', Endpoint.prototype, 'write', ({ holder }) => Number(holder !== undefined))
count('peerWrites', PeerLink.prototype, 'send')
count('peerWrites', DuplexSide.prototype, 'write')

export function metered(ports: Ports): Ports {
  count('reads', ports.kv, 'get')
  count('reads', ports.kv, 'getMany')
  count('scans', ports.kv, 'scan')
  count('scans', ports.kv, 'iterate')
  count('keys', ports.kv, 'write', (_, { length }: readonly unknown[]) => length)
  count('fsyncs', ports.disk as SimDisk, 'enter', (_, operation: DiskOperation) => Number(operation === 'sync'))
  return ports
}

export async function measure(cluster: ReplicaCluster, work: () => Promise<unknown>): Promise<Counts> {
  const session = new Session()
  session.connect()
  Object.assign(counts, ZERO)
  const commitsBefore = commitsOf(cluster)
  await session.post('HeapProfiler.startSampling', SAMPLING)
  await work()
  const { profile } = await session.post('HeapProfiler.stopSampling')
  session.disconnect()
  return { ...counts, commits: commitsOf(cluster) - commitsBefore, heapBytes: productBytes(profile.head, false) }
}

function commitsOf(cluster: ReplicaCluster): number {
  const groups = cluster.serving().flatMap(({ program }) => (program === undefined ? [] : sharedGroupsOf(program)))
  return groups.reduce((sum, { role, commit }) => sum + (role === 'leader' ? commit : 0), 0)
}

/** An allocation in a library or built-in belongs to its nearest caller in this repository, which may be the simulator. */
function productBytes({ callFrame: { url }, selfSize, children }: HeapProfiler.SamplingHeapProfileNode, isCallerProduct: boolean): number {
  const isProduct = url.startsWith(BUILD) ? !url.startsWith(`${BUILD}test/`) : isCallerProduct
  return children.reduce((sum, child) => sum + productBytes(child, isProduct), isProduct ? selfSize : 0)
}
