// SPDX-License-Identifier: Apache-2.0
// The shard abstraction. A shard is an ordered sequence of records with a name: an MQTT topic, a Kafka partition, an AMQP queue.
// Shards live in logs, many in one or each in its own; every backend offers its logs through this port.
//
// A backend must guarantee the following (checked by test/suite/shard-store.ts):
//   - Order. A shard is in one log at a time. Positions of a log are dense, from 0, given in the order of the appends, and never given twice.
//   - Durability. An append is answered 'appended' once the batch can't be lost any more, as far as the storage type promises anything; 'rejected' only when it is
//     certainly not stored; else 'unknown'. The answer comes once, and never before `append` has returned. What is in `extent` and `read` is committed.
//   - The tail. Every committed batch with a topic that is registered is handed to the sink, in order, before its append is answered or while `liveEnd` has not passed it. Between two reads at the end and
//     the sink nothing is lost: `atEnd` is true only as of the turn in which the read resolves.
//   - Dynamic logs. A dedicated log is in `logs` and `describe` from the moment in which `logOf` has named it; it begins at 0, and whoever registered a matching filter
//     before is handed all of it. A backend of several nodes may name it by a provisional number, which only publishers use, and show it when all agree on the real one. One that has been removed reads as if it were empty, rejects appends as 'removed', and its number is not used again.
//   - Sequences. A record whose (publisher, sequence) is known is not stored again until it is released. Records and sequences become durable together.
//   - Bytes. Batches are stored as they come: only base position, append time and term are stamped. Those from outside are verified by their CRC before they are handed on.
//   - Errors. Corruption rejects with dataDamaged, an unreachable store with one of the codes that may be retried. What retention has removed shows in `from`.
import type { EngineClient } from '#contract/client/engine-client'
import type { LogIntakes } from '#contract/client/log-intake'

/** Per-publisher sequences, by which a backend deduplicates retransmitted messages. */
export type ShardSequences = Pick<EngineClient, 'release' | 'forget' | 'unreleased'>

export type ShardStore = EngineClient & LogIntakes
