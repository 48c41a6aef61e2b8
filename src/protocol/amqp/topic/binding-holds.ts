// SPDX-License-Identifier: Apache-2.0
// Reports what the bindings of amq.topic and the delayed exchanges are owed, from the forwarders' saved cursors.
import type { LoopShare } from '#base/async/loop-share'
import { slicesOf } from '#base/collection/slices'
import type { LogId, Position } from '#contract/client/engine-client'
import type { DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import { delayedTopicOf } from '../delayed/delayed-exchanges.ts'
import type { Exchange, Queue, TopologyObject } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import type { CursorStore } from './cursor-store.ts'
import type { ForwardedTopics } from './forwarded-topics.ts'
import { OTHER_TARGETS } from './window.ts'

const READS_MAX = 64

type Positions = ReadonlyMap<LogId, Position>

interface HoldDeps {
  readonly topology: Pick<Topology, 'catalog'>
  readonly topics: Pick<ForwardedTopics, 'direct' | 'indirect'>
  readonly cursors: Pick<CursorStore, 'load'>
  readonly share: LoopShare
}

/** `logs` are those that may hold a forwarded topic. */
export async function reportBindingHolds(deps: HoldDeps, logs: readonly LogId[], sink: RetentionHoldSink): Promise<void> {
  const { topology, topics, share } = deps
  const { shared, byTarget } = await readCursors(deps, logs)
  const report = (target: Queue | Exchange, reader: DurableReader, filter: string, reached: Positions): void => {
    // An exclusive queue ends with its connection.
    if (target.kind === 'queue' && target.owner !== undefined) sink.offline(filter, reached)
    else sink.owe(reader, filter, reached)
  }
  const lagging = [...byTarget].flatMap(([uid, reached]) => {
    const queue = topology.catalog.queueById(uid)
    return queue === undefined ? [] : { queue, reached }
  })
  await share.each([...topics.direct], ([binding, filter]) => {
    const target = targetOf(binding)
    report(target, readerOf(binding), filter, byTarget.get(target.uid) ?? shared)
  })
  await share.each([...topics.indirect], ([object, wideFilter]) => {
    const filter = object.kind === 'exchange' ? delayedTopicOf(object) : wideFilter
    report(targetOf(object), readerOf(object), filter, byTarget.get(OTHER_TARGETS) ?? shared)
    // A message that passes another exchange may be meant for any queue.
    for (const { queue, reached } of lagging) report(queue, readerOf(queue), filter, reached)
  })
}

/** The positions of all targets, and those of each lagging one by uid. */
async function readCursors({ cursors }: HoldDeps, logs: readonly LogId[]) {
  const shared = new Map<LogId, Position>()
  const behind = new Map<number, [LogId, Position][]>()
  const read = async (log: LogId): Promise<void> => {
    const { next, lagging } = await cursors.load(log)
    shared.set(log, next)
    for (const [uid, from] of lagging) behind.set(uid, [...(behind.get(uid) ?? []), [log, Math.min(from, next)]])
  }
  for (const slice of slicesOf(logs, READS_MAX)) await Promise.all(slice.map(read))
  return { shared, byTarget: new Map(Array.from(behind, ([uid, own]): [number, Positions] => [uid, new Map([...shared, ...own])])) }
}

const targetOf = (object: TopologyObject): Queue | Exchange => (object.kind === 'binding' ? object.destination : object)

function readerOf(object: TopologyObject): DurableReader {
  const { kind, name, vhost } = targetOf(object)
  // A binding with arguments can only be named with all of them.
  const release =
    object.kind === 'binding' && object.arguments.size === 0
      ? ['bindings', 'delete', object.source.name, name, object.routingKey, ...(kind === 'queue' ? [] : ['--destination-type', kind])]
      : [kind === 'queue' ? 'queues' : 'exchanges', 'delete', name, ...(vhost === '/' ? [] : ['--vhost', vhost])]
  return { kind: 'amqp-binding', name, release }
}
