// SPDX-License-Identifier: Apache-2.0
// Detects port collisions within a node. The operating system's bind error would name neither key.
import { joinAddress } from '../../address.ts'
import type { Conflict } from '../config-error.ts'
import { kafkaListenersOf } from '../kafka-listener.ts'
import { listenersOf, managementListenersOf, sectionListenersOf } from '../listener.ts'
import { type Config, rowPath } from '../schema.ts'

interface Binding {
  readonly host: string
  readonly port: number
  /** The key that holds the port. */
  readonly path: string
}

export function checkPorts(config: Config, isSet: (path: string) => boolean): readonly Conflict[] {
  const bindings = bindingsOf(config)
  return bindings.flatMap((binding, index): readonly Conflict[] => {
    const other = bindings.slice(0, index).find(({ host, port }) => port === binding.port && overlap(host, binding.host))
    if (other === undefined) return []
    // Blame the key that the operator set, not the one left at its default.
    const [changed, kept] = isSet(binding.path) || !isSet(other.path) ? [binding, other] : [other, binding]
    return [{ path: changed.path, expected: `a port of its own: ${kept.path} has ${joinAddress(kept.host, kept.port)} already` }]
  })
}

/** Every TCP address that the node will bind. */
function bindingsOf(config: Config): readonly Binding[] {
  const { httpHost, httpPort, nodeIp, grpcPort, metaAddrs, roles, listener, broker, kafka } = config
  const listeners = roles.includes('broker') ? listenersOf(config).filter(({ transport }) => transport !== 'quic') : []
  const sections = roles.includes('broker') ? (['amqp', 'rocketmq'] as const) : []
  const kafkaListeners = roles.includes('broker') ? kafkaListenersOf(config) : []
  const simple = listeners.length - listener.length
  const workers = broker.workers === 1 ? 0 : broker.workers
  return [
    ...(httpPort === 0 ? [] : [{ host: httpHost, port: httpPort, path: 'http_port' }]),
    ...(metaAddrs.length === 0 && workers === 0 ? [] : [{ host: nodeIp, port: grpcPort, path: 'grpc_port' }]),
    ...Array.from({ length: workers }, (_, at) => ({ host: nodeIp, port: grpcPort + at + 1, path: 'broker.workers' })),
    ...listeners.map(({ host, port, transport }, index) => ({
      host,
      port,
      path: index < simple ? `mqtt.${transport}_port` : `${rowPath('listener', index - simple)}.port`,
    })),
    ...kafkaListeners.map(({ host, port, portPath }) => ({ host, port, path: portPath })),
    ...sections.flatMap((section) =>
      sectionListenersOf(config, section).map(({ host, port, transport }) => ({
        host,
        port,
        path: `${section}.${transport === 'tls' ? 'tls_port' : 'port'}`,
      })),
    ),
    ...(kafka.workerPortStep === 0 ? [] : kafkaListeners).flatMap(({ host, port }) =>
      Array.from({ length: workers }, (_, at) => ({ host, port: port + (at + 1) * kafka.workerPortStep, path: 'kafka.worker_port_step' })),
    ),
    ...(roles.includes('broker') ? managementListenersOf(config) : []).map(({ host, port, transport }) => ({
      host,
      port,
      path: `amqp.management_${transport === 'tls' ? 'tls_port' : 'port'}`,
    })),
  ]
}

/** "::" also covers IPv4. Host names are not resolved. */
const overlap = (one: string, other: string): boolean => one === other || isAll(one, other) || isAll(other, one)

const isAll = (host: string, other: string): boolean => host === '::' || (host === '0.0.0.0' && !other.includes(':'))
