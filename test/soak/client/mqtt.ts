// SPDX-License-Identifier: Apache-2.0
// MQTT clients that keep exactly the session state that the specification requires.
import assert from 'node:assert/strict'
import type { Packet } from 'mqtt-packet'
import { RawClient } from '../../cluster/raw-client.ts'
import { type Connection, type Consume, type Outgoing, onAbort, type Produce, sendOnce } from './client.ts'

const ERROR_CODE_MIN = 0x80

async function connect(connection: Connection, clientId: string, version: 4 | 5, isPersistent: boolean, onPacket?: OnPacket) {
  const { broker, username, password } = connection
  const client = await RawClient.open(broker.mqtt, version)
  onAbort(connection, () => client.destroy())
  client.onPacket = (packet) => onPacket?.(packet, client) ?? false
  const { returnCode, reasonCode, sessionPresent } = await client.handshake(clientId, {
    username,
    password: Buffer.from(password),
    clean: !isPersistent,
    properties: { sessionExpiryInterval: isPersistent ? 86_400 : 0 },
  })
  assert.equal(reasonCode ?? returnCode, 0, `CONNACK ${reasonCode ?? returnCode}`)
  return { client, sessionPresent }
}

type OnPacket = (packet: Packet, client: RawClient) => boolean

/** Publishes at QoS 2 in a persistent session. Packet ids are reused at once, so that one which the broker kept would lose a message. */
export function mqttPublisher(clientId: string, { version, retain }: { readonly version: 4 | 5; readonly retain: boolean }): Produce {
  const inFlight = new Map<number, Outgoing | 'released'>()
  let onIdle = (): void => {}
  const onPacket: OnPacket = (packet, client) => {
    if (packet.cmd !== 'pubrec' && packet.cmd !== 'pubcomp') return false
    const messageId = packet.messageId as number
    const isAccepted = packet.cmd === 'pubrec' && (packet.reasonCode ?? 0) < ERROR_CODE_MIN
    if (packet.cmd === 'pubrec') (inFlight.get(messageId) as Outgoing).settle(isAccepted ? 'acknowledged' : 'unknown')
    if (isAccepted) {
      inFlight.set(messageId, 'released')
      client.send({ cmd: 'pubrel', messageId })
    } else if (inFlight.delete(messageId) && inFlight.size === 0) onIdle()
    return true
  }
  return async (connection, nextBatch) => {
    const { client } = await connect(connection, clientId, version, true, onPacket)
    const closed = client.untilClosed().then((packets) => {
      onIdle()
      return packets
    })
    for (let dup = true; !client.closed; dup = false) {
      for (const [messageId, message] of inFlight)
        if (message === 'released') client.send({ cmd: 'pubrel', messageId })
        else client.send({ cmd: 'publish', topic: message.topic, payload: message.payload, qos: 2, messageId, dup, retain })
      if (inFlight.size > 0)
        await new Promise<void>((resolve) => {
          onIdle = resolve
        })
      if (inFlight.size === 0) for (const [at, message] of (await nextBatch(connection.signal)).entries()) inFlight.set(at + 1, message)
    }
    throw new Error(`closed after ${JSON.stringify(await closed)}`)
  }
}

/** Publishes at QoS 1 in a clean session, and resends nothing. */
export const mqttCleanPublisher: Produce = async (connection, nextBatch) => {
  const { client } = await connect(connection, '', 4, false)
  for (;;) {
    const batch = await nextBatch(connection.signal)
    await sendOnce(batch, async () => {
      for (const [at, { topic, payload }] of batch.entries())
        client.send({ cmd: 'publish', topic, payload, qos: 1, messageId: at + 1, dup: false, retain: false })
      for (const _ of batch) await client.next('puback')
    })
  }
}

export interface Subscription {
  /** Without one, the session is clean. */
  readonly clientId?: string
  readonly filters: readonly string[]
  readonly qos: 0 | 1 | 2
  /** By default only new messages are delivered. */
  readonly start?: 'earliest' | 'retained'
}

export function mqttSubscriber({ clientId = '', filters, qos, start }: Subscription): Consume {
  return async (connection, ledger, state) => {
    const onPacket: OnPacket = (packet, client) => {
      const messageId = packet.messageId as number
      if (packet.cmd === 'pubrel') {
        state.unreleased.delete(messageId)
        client.send({ cmd: 'pubcomp', messageId })
      }
      if (packet.cmd !== 'publish') return packet.cmd === 'pubrel'
      const { topic, payload, properties } = packet
      const record = properties?.userProperties?.['offset']?.toString()
      if (packet.qos < 2 || !state.unreleased.has(messageId))
        ledger.receive({ topic, payload: String(payload), ...(record === undefined ? { mayRepeat: packet.qos === 1 } : { record }) })
      if (packet.qos === 2) state.unreleased.add(messageId)
      if (packet.qos > 0) client.send({ cmd: packet.qos === 2 ? 'pubrec' : 'puback', messageId })
      return true
    }
    const { client, sessionPresent } = await connect(connection, clientId, 5, clientId !== '', onPacket)
    if (clientId !== '' && state.isSubscribed && !sessionPresent) ledger.report('the session was lost')
    if (!sessionPresent || !state.isSubscribed) {
      const subscriptions = filters.map((topic) => ({ topic, qos, rh: start === 'retained' ? 0 : 2 }))
      const properties = start === 'earliest' ? { userProperties: { 'replay-from': start } } : {}
      client.send({ cmd: 'subscribe', messageId: 1, subscriptions, properties })
      assert.deepEqual((await client.next('suback')).granted, Array(filters.length).fill(qos))
      state.isSubscribed = true
    }
    throw new Error(`closed after ${JSON.stringify(await client.untilClosed())}`)
  }
}
