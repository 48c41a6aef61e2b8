// SPDX-License-Identifier: Apache-2.0
// The packet log of `robustmq pub -d` and `sub -d`. Lines have the format of Mosquitto's clients, for scripts that wait for them.
import type { MqttClient, Packet } from 'mqtt'

export function logPackets(client: MqttClient, print: (line: string) => void): void {
  const log = (text: string): void => print(`Client ${client.options.clientId} ${text}`)
  // The package sends the first CONNECT before a listener can be added.
  log('sending CONNECT')
  client.on('packetsend', (packet) => log(`sending ${packet.cmd.toUpperCase()}${detailsOf(packet, true)}`))
  client.on('packetreceive', (packet) => {
    log(`received ${packet.cmd.toUpperCase()}${detailsOf(packet, false)}`)
    if (packet.cmd === 'suback') print(`Subscribed (mid: ${packet.messageId}): ${packet.granted.join(', ')}`)
  })
}

function detailsOf(packet: Packet, isSent: boolean): string {
  const { cmd, messageId: id = 0 } = packet
  const code = ('reasonCode' in packet ? packet.reasonCode : undefined) ?? 0
  if (cmd === 'connack') return ` (${packet.returnCode ?? code})`
  if (cmd === 'disconnect' && !isSent) return ` (${code})`
  if (cmd === 'subscribe') return ` (Mid: ${id}, ${packet.subscriptions.map(subscriptionText).join(', ')})`
  if (cmd === 'unsubscribe') return ` (Mid: ${id}, Topic: ${packet.unsubscriptions.join(', ')})`
  if (cmd === 'publish') {
    const { dup, qos, retain, topic, payload } = packet
    return ` (d${Number(dup)}, q${qos}, r${Number(retain)}, m${id}, '${topic}', ... (${Buffer.byteLength(payload)} bytes))`
  }
  return cmd.startsWith('pub') ? acknowledgementText(cmd, id, code, isSent) : ''
}

function acknowledgementText(cmd: Packet['cmd'], id: number, code: number, isSent: boolean): string {
  if (isSent) return cmd === 'puback' || cmd === 'pubrec' ? ` (m${id}, rc${code})` : ` (m${id})`
  return cmd === 'puback' || cmd === 'pubcomp' ? ` (Mid: ${id}, RC:${code})` : ` (Mid: ${id})`
}

function subscriptionText({ topic, qos, nl, rap, rh = 0 }: Extract<Packet, { cmd: 'subscribe' }>['subscriptions'][number]): string {
  const options = (nl === true ? 0x04 : 0) | (rap === true ? 0x08 : 0) | (rh << 4)
  return `Topic: ${topic}, QoS: ${qos}, Options: 0x${options.toString(16).padStart(2, '0')}`
}
