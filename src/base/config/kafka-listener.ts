// SPDX-License-Identifier: Apache-2.0
// Derives the Kafka listeners from kafka.port, kafka.tls_port and [[kafka.listener]].
import { admissionOf, type ListenerSettings, proxyOf, sectionDefaultsOf, sectionListenersOf, TLS_SCHEMES, tlsOf } from './listener.ts'
import { type Config, rowPath } from './schema.ts'
import { readAdvertised } from './text/path-and-host.ts'

export interface KafkaListener extends ListenerSettings {
  /** The host is undefined unless it is configured. */
  readonly advertised: { readonly host: string | undefined; readonly port: number }
  /** Overrides kafka.plain_without_tls, which a reload can change. */
  readonly plainWithoutTls?: boolean | undefined
  /** The key that set `port`, for error messages. */
  readonly portPath: string
}

export const kafkaListenersOf = (config: Config): readonly KafkaListener[] => [
  ...simpleListeners(config),
  ...config.kafka.listener.map((row, index) => kafkaListenerOf(config, row, rowPath('kafka.listener', index))),
]

function simpleListeners(config: Config): readonly KafkaListener[] {
  const plain = readAdvertised(config.kafka.advertisedAddress)
  const tls = readAdvertised(config.kafka.advertisedTlsAddress)
  return sectionListenersOf(config, 'kafka').map((listener) => {
    const [address, portPath] = listener.transport === 'tls' ? [tls, 'kafka.tls_port'] : [plain, 'kafka.port']
    return { ...listener, advertised: { host: address?.host ?? plain?.host, port: address?.port ?? listener.port }, portPath }
  })
}

/** The listener of the [[kafka.listener]] table at `path`. */
export function kafkaListenerOf(config: Config, row: Config['kafka']['listener'][number], path: string): KafkaListener {
  const { kafka, security, tls } = config
  const { name, port, bind, transport = 'tcp', connectionsMax = kafka.connectionsMax, proxyProtocol, plainWithoutTls } = row
  const address = readAdvertised(row.advertisedAddress ?? '')
  return {
    ...sectionDefaultsOf(config, 'kafka'),
    ...(bind !== undefined && { host: bind, hostPath: `${path}.bind` }),
    ...proxyOf(security, proxyProtocol === undefined ? 'kafka' : path, proxyProtocol ?? kafka.proxyProtocol, false),
    name,
    transport,
    scheme: transport === 'tls' ? TLS_SCHEMES.kafka : 'kafka',
    port,
    portPath: `${path}.port`,
    advertised: { host: address?.host, port: address?.port ?? port },
    connectionsMax,
    admission: admissionOf(row),
    plainWithoutTls,
    tls: transport === 'tls' ? tlsOf(row, tls) : undefined,
  }
}
