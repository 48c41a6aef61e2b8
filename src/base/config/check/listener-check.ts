// SPDX-License-Identifier: Apache-2.0
// Validates the listener keys.
import { isLoopback, joinAddress } from '../../address.ts'
import type { Conflict } from '../config-error.ts'
import { kafkaListenerOf, kafkaListenersOf } from '../kafka-listener.ts'
import {
  isTls,
  isWebSocket,
  LISTENER_SECTIONS,
  type ListenerRow,
  type ListenerSettings,
  listenerRowsOf,
  listenersOf,
  managementListenersOf,
  sectionListenersOf,
} from '../listener.ts'
import { type Config, rowPath } from '../schema.ts'
import { findDuplicates } from './duplicates.ts'

export const allListenersOf = (config: Config): readonly ListenerSettings[] => [
  ...listenersOf(config),
  ...kafkaListenersOf(config),
  ...sectionListenersOf(config, 'amqp'),
  ...sectionListenersOf(config, 'rocketmq'),
  ...managementListenersOf(config),
]

export function checkListeners(config: Config): readonly Conflict[] {
  const listeners = listenersOf(config)
  const further = listeners.slice(listeners.length - config.listener.length)
  return [
    ...checkTls(config),
    ...checkQuic(config),
    ...checkTrustedProxies(config, allListenersOf(config)),
    ...config.listener.flatMap((row, index) => checkRow(row, further[index] as ListenerSettings, rowPath('listener', index))),
    ...checkNames(config),
    ...checkKafkaRows(config),
    ...checkAdvertised(config),
    ...checkSessionRules(config),
  ]
}

/** The keys that let other machines reach a listener which follows security.allow_anonymous, each with the value that would not. */
export function exposingKeys(config: Config): readonly Conflict[] {
  const forwardedKeyOf = (name: string): string => {
    const index = config.listener.findIndex((row) => row.name === name && row.forwardedFor === true)
    return `${index === -1 ? 'mqtt' : rowPath('listener', index)}.forwarded_for`
  }
  const exposed = new Map<string, string>()
  for (const { name, host, hostPath, admission, proxy } of allListenersOf(config)) {
    if (admission.allowAnonymous !== undefined) continue
    if (!isLoopback(host)) exposed.set(hostPath, 'a loopback address such as "127.0.0.1"')
    // A proxy exposes even a loopback listener to remote clients.
    else if (proxy !== undefined) exposed.set(proxy.protocolKey ?? forwardedKeyOf(name), 'false')
  }
  return [...exposed].map(([path, expected]) => ({ path, expected }))
}

function checkTrustedProxies({ security, admin }: Config, listeners: readonly ListenerSettings[]): readonly Conflict[] {
  const isNeeded = admin.forwardedFor || listeners.some(({ proxy }) => proxy !== undefined)
  if (!isNeeded || security.trustedProxies.length > 0) return []
  return [{ path: 'security.trusted_proxies', expected: 'at least one address, because proxy_protocol or forwarded_for is on' }]
}

function checkTls(config: Config): readonly Conflict[] {
  const { tls, admin, amqp } = config
  if (tls.cert === '' && tls.key !== '') return [{ path: 'tls.cert', expected: 'a certificate, because tls.key is set' }]
  if (tls.cert !== '' && tls.key === '') return [{ path: 'tls.key', expected: 'a private key, because tls.cert is set' }]
  const secured = LISTENER_SECTIONS.find((section) => config[section].tlsPort !== 0)
  if (tls.cert === '' && secured !== undefined)
    return [{ path: `${secured}.tls_port`, expected: '0, or a certificate in tls.cert and tls.key' }]
  if (tls.cert === '' && amqp.managementTlsPort !== 0)
    return [{ path: 'amqp.management_tls_port', expected: '0, or a certificate in tls.cert and tls.key' }]
  if (tls.cert === '' && admin.tls) return [{ path: 'admin.tls', expected: 'false, or a certificate in tls.cert and tls.key' }]
  if (tls.crl !== '' && [tls, ...listenerRowsOf(config)].every(({ verifyClient = 'none' }) => verifyClient === 'none'))
    return [{ path: 'tls.crl', expected: 'verify_client = "required" or "optional" as well' }]
  if (tls.verifyClient === 'none' || tls.ca !== '') return []
  return [{ path: 'tls.ca', expected: `a file, because tls.verify_client is "${tls.verifyClient}"` }]
}

/** Refuses the settings that the QUIC listener cannot honour. */
function checkQuic({ mqtt, tls, listener }: Config): readonly Conflict[] {
  if (mqtt.quicPort === 0) return []
  const requirements: readonly (readonly [isMet: boolean, text: string])[] = [
    [tls.cert !== '', 'a certificate in tls.cert and tls.key'],
    [tls.verifyClient !== 'optional', 'tls.verify_client = "none" or "required": QUIC has no optional client certificates'],
    [tls.certificates.length === 0, 'no [[tls.certificates]]: QUIC cannot select a certificate by SNI'],
    [!mqtt.proxyProtocol, 'mqtt.proxy_protocol = false: QUIC has no PROXY protocol, so set it on a [[listener]] instead'],
    [listener.every(({ name }) => name !== 'quic'), 'another name for the [[listener]] "quic"'],
  ]
  return requirements.flatMap(([isMet, text]) => (isMet ? [] : [{ path: 'mqtt.quic_port', expected: `0, or ${text}` }]))
}

/** Rejects keys that have no effect on the transport: the operator may be relying on them for protection. */
function checkRow(row: ListenerRow, settings: ListenerSettings, path: string): readonly Conflict[] {
  const fail = (expected: string): readonly Conflict[] => [{ path, expected }]
  const { transport } = settings
  if (!isWebSocket(transport) && (row.path !== undefined || row.origins !== undefined)) {
    return fail(`neither path nor origins, because "${transport}" is not a WebSocket transport`)
  }
  if (!isWebSocket(transport) && row.forwardedFor === true)
    return fail(`proxy_protocol instead of forwarded_for, because "${transport}" is not a WebSocket transport`)
  if ((row.crl ?? '') !== '' && (!isTls(transport) || settings.tls?.verifyClient === 'none'))
    return fail('no crl, because the listener does not verify client certificates')
  if (!isTls(transport)) {
    const isSecured = [row.cert, row.key, row.ca, row.verifyClient, row.identity].some((value) => value !== undefined)
    return isSecured ? fail(`none of cert, key, ca, verify_client and identity, because "${transport}" does not use TLS`) : []
  }
  const { tls } = settings
  if (tls === undefined) return fail('cert and key, both here or both in [tls]')
  return tls.verifyClient !== 'none' && tls.ca === undefined ? fail(`ca, because verify_client is "${tls.verifyClient}"`) : []
}

/** Users and ACL rules refer to the tables of both protocols by name alone, so those names must differ too. */
function checkKafkaRows(config: Config): readonly Conflict[] {
  const names = new Set([...config.listener, ...sectionListenersOf(config, 'kafka')].map(({ name }) => name))
  const expected = 'a name that no other Kafka listener or [[listener]] has; kafka.port and kafka.tls_port are named kafka and kafka-tls'
  return config.kafka.listener.flatMap((row, index) => {
    const path = rowPath('kafka.listener', index)
    if (names.has(row.name)) return [{ path: `${path}.name`, expected }]
    names.add(row.name)
    if (row.transport === undefined && row.cert !== undefined)
      return [{ path: `${path}.transport`, expected: '"tls", because cert is set' }]
    return checkRow(row, kafkaListenerOf(config, row, path), path)
  })
}

/** Rejects an advertised address that no listener uses, or that would send the clients of a table to another listener. */
function checkAdvertised(config: Config): readonly Conflict[] {
  const { listener: rows, advertisedAddress, advertisedTlsAddress } = config.kafka
  if (rows.length === 0) return []
  const listeners = kafkaListenersOf(config)
  const simple = listeners.length - rows.length
  if (simple === 0 && (advertisedAddress !== '' || advertisedTlsAddress !== '')) {
    const path = advertisedAddress !== '' ? 'kafka.advertised_address' : 'kafka.advertised_tls_address'
    return [{ path, expected: '"" without kafka.port and kafka.tls_port: each [[kafka.listener]] has its own advertised_address' }]
  }
  // Without a configured host the address is the bound one, which the port check covers.
  const addresses = listeners.map(({ advertised: { host, port } }, index) => (host === undefined ? index : joinAddress(host, port)))
  return findDuplicates(addresses)
    .filter(({ index }) => index >= simple)
    .map(({ index, first }) => ({
      path: `${rowPath('kafka.listener', index - simple)}.advertised_address`,
      expected: `an address of its own: the listener "${listeners[first]?.name}" advertises ${addresses[first]} already`,
    }))
}

/** A misspelt listener would silently leave its sessions with the other storage. */
function checkSessionRules({ mqtt, listener }: Config): readonly Conflict[] {
  const names = ['tcp', 'tls', 'ws', 'wss', 'quic', ...listener.map(({ name }) => name)]
  return mqtt.session.flatMap(({ listeners = [] }, index) =>
    listeners.every((name) => names.includes(name))
      ? []
      : [{ path: `${rowPath('mqtt.session', index)}.listeners`, expected: `names of listeners: ${names.join(', ')}` }],
  )
}

function checkNames({ listener }: Config): readonly Conflict[] {
  const names = ['tcp', 'tls', 'ws', 'wss', ...listener.map(({ name }) => name)]
  const first = names.length - listener.length
  return listener.flatMap(({ name }, index) =>
    names.indexOf(name) < first + index
      ? [
          {
            path: `${rowPath('listener', index)}.name`,
            expected: 'a name that no other listener has; those of [mqtt] are tcp, tls, ws and wss',
          },
        ]
      : [],
  )
}
