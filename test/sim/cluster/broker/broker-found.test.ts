// SPDX-License-Identifier: Apache-2.0
// Regression seeds of the MQTT cluster simulation, each with the bug that it found.
import { it } from 'node:test'
import { BrokerSimulation } from './broker-simulation.ts'

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [9, 'a leader that temporarily cannot commit does not reuse the positions of its batches'],
  [1026, 'messages whose assignment to a member could not be saved go to other members, even at QoS 2'],
  [1070, "a log created during a shared subscription's failover is dispatched from its beginning"],
  [1028, 'a starting node reports that it has no shared subscriptions'],
  [7001, 'a node disconnects a client that another node has taken over, even without a request'],
  [7606, 'a delayed message is published while the session of its publisher ends, and again by another node'],
  [50_060, 'a new dispatcher delivers QoS 0 messages that it learns of late'],
  [50_072, "a node that is queried before it has started returns an earlier broker's id"],
  [50_173, 'saving an ended session creates a stray shared subscription, which duplicates a QoS 2 message'],
  [60_185, 'a QoS 2 retransmission is refused, and the next message with its packet id is mistaken for it'],
  [70_228, 'a node that has just started reports an unknown log as empty'],
  [310_034, "an ended session's unacknowledged message may arrive after those of the next session"],
  [402_026, 'a node exits when it is asked for a shared subscription before it has registered'],
  [406_156, 'a broker node that installs a snapshot during a read treats the skipped records as lost'],
]

for (const [seed, what] of FOUND)
  it(`cluster of brokers ${seed}: ${what}`, async () => {
    await new BrokerSimulation({ seed }).run()
  })
