// SPDX-License-Identifier: Apache-2.0
// Holds back a tunnel's frames until its MQTT CONNECT has named a user of the caller's tenant. The listener sees a local client, which it
// might otherwise admit to `default` anonymously.
import { Transform } from 'node:stream'
import { type Packet, parser } from 'mqtt-packet'
import { qualifiedName } from '#base/tenant-name'
import { FrameReader } from './web-socket-frame.ts'

const HELD_BYTES_MAX = 64 * 1024

/** Fails the stream if the first packet is anything else. */
export function connectGate(tenant: string): Transform {
  const held: Buffer[] = []
  let heldBytes = 0
  let isAdmitted: boolean | undefined
  const decide = (packet?: Packet): void => {
    // With enhanced authentication, the exchange names the user.
    const isPlainLogin = packet?.cmd === 'connect' && packet.properties?.authenticationMethod === undefined
    isAdmitted ??= isPlainLogin && packet.username?.startsWith(qualifiedName(tenant, '')) === true
  }
  const refuse = (): void => decide()
  const packets = parser().on('packet', decide).on('error', refuse)
  const handler = { onPayload: (bytes: Buffer) => void packets.parse(bytes), onPing: refuse, onCloseFrame: refuse, onViolation: refuse }
  const frames = new FrameReader(handler, HELD_BYTES_MAX)
  return new Transform({
    transform(chunk: Buffer, _, done) {
      if (isAdmitted === true) return done(null, chunk)
      held.push(chunk)
      heldBytes += chunk.length
      // The reader unmasks in place.
      frames.push(Buffer.from(chunk))
      if (isAdmitted === false || heldBytes > HELD_BYTES_MAX) return done(new Error(`the first packet is no login of ${tenant}`))
      return done(null, isAdmitted === undefined ? undefined : Buffer.concat(held.splice(0)))
    },
  })
}
