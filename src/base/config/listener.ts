// SPDX-License-Identifier: Apache-2.0
// Derives listener settings from [mqtt], [[listener]], [kafka], [amqp] and [rocketmq].
import type { ProxyOptions, QuicOptions, Transport, VerifyClient } from '../port/network.ts'
import { DEFAULT_TENANT_NAME } from '../tenant-name.ts'
import { type Config, rowPath } from './schema.ts'

/** A listener's authentication overrides. Undefined members fall back to the node's settings. */
export interface ListenerAdmission {
  /** The name of a [[listener]] or [[kafka.listener]], to which users and ACL rules can be restricted. */
  readonly name?: string
  /** The tenant of all its clients. */
  readonly tenant?: string | undefined
  readonly allowAnonymous: boolean | undefined
  /** The client certificate field that becomes the user name. */
  readonly identity: 'none' | 'cn' | 'dn' | undefined
  /** Ways to authenticate; undefined for all. */
  readonly authenticators: readonly string[] | undefined
  /** Authentication source names, in query order. */
  readonly sources: readonly string[] | undefined
}

export const DEFAULT_ADMISSION: ListenerAdmission = Object.freeze({
  allowAnonymous: undefined,
  identity: undefined,
  authenticators: undefined,
  sources: undefined,
})

export const allowsAuthenticator = ({ authenticators }: ListenerAdmission, name: 'password' | 'scram' | 'certificate'): boolean =>
  authenticators?.includes(name) ?? true

/** A [[listener]] or [[kafka.listener]] table. */
export type ListenerRow = Omit<Config['listener'][number], 'transport'>

export const listenerRowsOf = ({ listener, kafka }: Config): readonly ListenerRow[] => [...listener, ...kafka.listener]

export interface ListenerSettings {
  /** The [mqtt] listeners are named after their transport. */
  readonly name: string
  readonly transport: Transport
  /** URL scheme in the ready line; absent for MQTT. */
  readonly scheme?: string
  readonly host: string
  readonly port: number
  /** For WebSocket. */
  readonly path: string
  /** Allowed cross-origin WebSocket origins; empty if not configured. */
  readonly origins: readonly string[]
  readonly connectionsMax: number
  readonly admission: ListenerAdmission
  /** Per-second limits across all connections of the listener; 0 means unlimited. */
  readonly maxMessageRate: number
  readonly maxByteRate: number
  /** Present for 'tls', 'wss' and 'quic' in any valid configuration. */
  readonly tls: TlsSettings | undefined
  /** The ALPN identifiers that a 'tls' or 'quic' listener accepts. Without any, ALPN is not negotiated. */
  readonly alpn?: readonly string[]
  /** Present if client addresses come from a proxy. */
  readonly proxy?: ProxyOptions
  /** Present for 'quic'. */
  readonly quic?: Pick<QuicOptions, 'memoryBytesMax' | 'packetBytesMax'>
  /** The key that set `host`, for error messages. */
  readonly hostPath: string
}

/** Certificates and keys are given as file paths. */
export interface TlsSettings {
  readonly pair: KeyPairFiles
  readonly others: readonly KeyPairFiles[]
  readonly ca: string | undefined
  readonly crl?: string
  readonly verifyClient: VerifyClient
}

export interface KeyPairFiles {
  readonly cert: string
  readonly key: string
}

export const isTls = (transport: Transport): boolean => transport === 'tls' || transport === 'wss' || transport === 'quic'
export const isWebSocket = (transport: Transport): boolean => transport === 'ws' || transport === 'wss'

export const listenersOf = (config: Config): readonly ListenerSettings[] => [...simpleListeners(config), ...additionalListeners(config)]

export const isKafkaOn = ({ kafka }: Config): boolean => kafka.port !== 0 || kafka.tlsPort !== 0 || kafka.listener.length > 0

/** The protocols whose section configures one plain and one TLS listener, with the same keys. */
export const LISTENER_SECTIONS = ['kafka', 'amqp', 'rocketmq'] as const

type ListenerSection = (typeof LISTENER_SECTIONS)[number]

export const TLS_SCHEMES: Readonly<Record<ListenerSection, string>> = { kafka: 'kafka+tls', amqp: 'amqps', rocketmq: 'rocketmq+tls' }

/** What the listeners of a section have in common. */
export function sectionDefaultsOf(config: Config, name: ListenerSection): Omit<ListenerSettings, 'name' | 'transport' | 'port' | 'tls'> {
  const { [name]: section, mqtt } = config
  return {
    host: section.bind,
    path: '',
    origins: [],
    connectionsMax: section.connectionsMax,
    admission: DEFAULT_ADMISSION,
    maxMessageRate: 0,
    maxByteRate: 0,
    hostPath: section.bind === mqtt.bind ? 'mqtt.bind' : `${name}.bind`,
  }
}

/** The listeners of a section's `port` and `tls_port`. Kafka can have more; see `kafkaListenersOf`. */
export function sectionListenersOf(config: Config, name: ListenerSection): readonly ListenerSettings[] {
  const { [name]: section, tls, security } = config
  const common = { ...sectionDefaultsOf(config, name), ...proxyOf(security, name, section.proxyProtocol, false) }
  const both: readonly ListenerSettings[] = [
    { ...common, name, scheme: name, transport: 'tcp', port: section.port, tls: undefined },
    { ...common, name: `${name}-tls`, scheme: TLS_SCHEMES[name], transport: 'tls', port: section.tlsPort, tls: tlsOf({}, tls) },
  ]
  return both.filter(({ port }) => port !== 0)
}

/** The ports of RabbitMQ's management API. They take neither a PROXY header nor an identity from a certificate. */
export function managementListenersOf(config: Config): readonly ListenerSettings[] {
  const { managementPort: port, managementTlsPort: tlsPort } = config.amqp
  return sectionListenersOf({ ...config, amqp: { ...config.amqp, port, tlsPort, proxyProtocol: false } }, 'amqp').map((listener) => {
    const name = listener.tls === undefined ? 'management' : 'management-tls'
    return { ...listener, name, scheme: name }
  })
}

/** The [mqtt] TLS transports that stay closed for lack of a certificate. */
export const closedListeners = ({ mqtt, tls }: Config): readonly Transport[] =>
  hasPair(tls) ? [] : portsOf(mqtt).flatMap(([transport, port]) => (isTls(transport) && port !== 0 ? [transport] : []))

const portsOf = ({ tcpPort, tlsPort, wsPort, wssPort, quicPort }: Config['mqtt']): readonly (readonly [Transport, number])[] => [
  ['tcp', tcpPort],
  ['tls', tlsPort],
  ['ws', wsPort],
  ['wss', wssPort],
  ['quic', quicPort],
]

function simpleListeners({ mqtt, tls, security }: Config): readonly ListenerSettings[] {
  return portsOf(mqtt).flatMap(([transport, port]): readonly ListenerSettings[] => {
    if (port === 0 || (isTls(transport) && !hasPair(tls))) return []
    const listener = {
      name: transport,
      transport,
      host: mqtt.bind,
      port,
      path: mqtt.wsPath,
      origins: mqtt.wsOrigins,
      connectionsMax: mqtt.connectionsMax,
      admission: DEFAULT_ADMISSION,
      maxMessageRate: 0,
      maxByteRate: 0,
      tls: isTls(transport) ? tlsOf({}, tls) : undefined,
      hostPath: 'mqtt.bind',
      ...proxyOf(security, 'mqtt', mqtt.proxyProtocol, isWebSocket(transport) && mqtt.forwardedFor),
      ...(transport === 'quic' && quicLimitsOf(mqtt)),
    }
    return [listener]
  })
}

/** Over twice the size of an idle connection, so that new clients are refused well before the memory cap disconnects all. */
const QUIC_CONNECTION_BYTES = 128 * 1024

const quicLimitsOf = (mqtt: Config['mqtt']): Pick<ListenerSettings, 'connectionsMax' | 'quic'> => ({
  connectionsMax: Math.min(mqtt.connectionsMax, Math.floor(mqtt.quicMemoryMax / QUIC_CONNECTION_BYTES)),
  quic: { memoryBytesMax: mqtt.quicMemoryMax, packetBytesMax: mqtt.maxPacketSize },
})

const additionalListeners = ({ mqtt, tls, listener, security }: Config): readonly ListenerSettings[] =>
  listener.map((row, index) => ({
    name: row.name,
    transport: row.transport,
    host: row.bind ?? mqtt.bind,
    port: row.port,
    path: row.path ?? mqtt.wsPath,
    origins: row.origins ?? mqtt.wsOrigins,
    connectionsMax: row.connectionsMax ?? mqtt.connectionsMax,
    admission: admissionOf(row),
    maxMessageRate: row.maxMessageRate ?? 0,
    maxByteRate: row.maxByteRate ?? 0,
    tls: isTls(row.transport) ? tlsOf(row, tls) : undefined,
    hostPath: row.bind === undefined ? 'mqtt.bind' : `${rowPath('listener', index)}.bind`,
    ...proxyOf(
      security,
      row.proxyProtocol === undefined ? 'mqtt' : rowPath('listener', index),
      row.proxyProtocol ?? mqtt.proxyProtocol,
      isWebSocket(row.transport) && (row.forwardedFor ?? mqtt.forwardedFor),
    ),
  }))

/** `table`: where proxy_protocol is set for the listener. */
export function proxyOf(
  { trustedProxies }: Config['security'],
  table: string,
  proxyProtocol: boolean,
  forwardedFor: boolean,
): Pick<ListenerSettings, 'proxy'> {
  if (!proxyProtocol && !forwardedFor) return {}
  return { proxy: { trusted: trustedProxies, protocolKey: proxyProtocol ? `${table}.proxy_protocol` : undefined, forwardedFor } }
}

/** Undefined when the admin port serves plain HTTP. Operators are not asked for client certificates. */
export const adminTlsOf = ({ admin, tls }: Config): TlsSettings | undefined =>
  admin.tls ? tlsOf({}, { ...tls, ca: '', verifyClient: 'none' }) : undefined

export const admissionOf = ({ name, tenant, allowAnonymous, identity, authenticators, sources }: ListenerRow): ListenerAdmission => ({
  name,
  ...(tenant !== undefined && { tenant }),
  allowAnonymous: (tenant ?? DEFAULT_TENANT_NAME) === DEFAULT_TENANT_NAME ? allowAnonymous : (allowAnonymous ?? false),
  identity,
  authenticators,
  sources,
})

/** A listener overrides the certificate and key together or not at all. */
export function tlsOf(own: Partial<ListenerRow>, tls: Config['tls']): TlsSettings | undefined {
  const pair = own.cert === undefined && own.key === undefined ? tls : own
  if (!hasPair(pair)) return undefined
  const { crl = tls.crl, verifyClient = tls.verifyClient } = own
  return {
    pair: { cert: pair.cert, key: pair.key },
    others: tls.certificates,
    ca: own.ca ?? (tls.ca === '' ? undefined : tls.ca),
    ...(crl !== '' && verifyClient !== 'none' && { crl }),
    verifyClient,
  }
}

const hasPair = (pair: { readonly cert?: string; readonly key?: string }): pair is KeyPairFiles =>
  (pair.cert ?? '') !== '' && (pair.key ?? '') !== ''
