// SPDX-License-Identifier: Apache-2.0
// A member of a Kafka share group, which Debian's librdkafka does not implement.
import assert from 'node:assert/strict'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { SHARE_GROUP_HEARTBEAT } from '../../../src/protocol/kafka/share/share-api.ts'
import { configure } from '../../cluster/kafka/share-setup.ts'
import { WireClient } from '../../cluster/kafka/wire-client.ts'
import { WireShareConsumer } from '../../cluster/kafka/wire-share-consumer.ts'
import { type Connection, type Consume, onAbort } from './client.ts'

const CONFIGS = { 'auto.offset.reset': 'earliest', 'isolation.level': 'read_committed', 'delivery.count.limit': 1000 }

async function logIn(connection: Connection, port: number): Promise<WireClient> {
  const wire = await WireClient.connect({ after: (close) => onAbort(connection, close) }, port)
  await wire.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
  assert.equal((await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${connection.username}\0${connection.password}`) })).error, 0)
  return wire
}

/** The only member of a group that has the topic's name, with `read_committed`. */
export function shareConsumer(topic: string): Consume {
  return async (connection, ledger, state) => {
    const wire = await logIn(connection, connection.broker.kafka)
    if (!state.isSubscribed) assert.equal(await configure(wire, topic, CONFIGS), 0)
    const [found] = (await wire.call(FIND_COORDINATOR, { keys: [topic] })).coordinators
    assert.equal(found?.error, 0)
    const coordinator = await logIn(connection, found.port)
    const member = await new WireShareConsumer(wire, topic, 'member').join([coordinator])
    state.isSubscribed = true
    for (;;) {
      for (const { value, deliveryCount } of await member.pollRecords({ waitMsMax: 4000 }))
        ledger.receive({ topic, payload: value, mayRepeat: deliveryCount > 1 })
      const { error, epoch } = await coordinator.call(SHARE_GROUP_HEARTBEAT, { ...member.ids, epoch: member.memberEpoch })
      assert.equal(error, 0)
      member.memberEpoch = epoch
    }
  }
}
