// SPDX-License-Identifier: Apache-2.0
// The configuration of an embedded node: the host's object, on top of defaults that let any number of nodes share a machine.
import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { formatConfigError } from '#base/config/config-error'
import { type LoadedConfig, loadConfig } from '#base/config/load'
import { isTable } from '#base/config/read-tables'
import type { RuntimeValues } from '#base/config/runtime-keys'
import type { ConfigResult } from '../configuration/configuration.ts'
import type { NodePorts } from './api.d.cts'
import type { Setup } from './messages.ts'

/** The key behind each member of `ports`. Members are named like the listeners in the ready line. */
const PORT_KEYS: Readonly<Record<keyof NodePorts, string>> = {
  mqtt: 'mqtt.tcp_port',
  mqtts: 'mqtt.tls_port',
  ws: 'mqtt.ws_port',
  wss: 'mqtt.wss_port',
  quic: 'mqtt.quic_port',
  kafka: 'kafka.port',
  amqp: 'amqp.port',
  rocketmq: 'rocketmq.port',
  http: 'http_port',
}

/** RocketMQ is opt-in, because loading gRPC would slow down every start. So is QUIC, which needs a separate library. */
const FREE_PORT_KEYS = Object.values(PORT_KEYS).filter((key) => key !== PORT_KEYS.rocketmq && key !== PORT_KEYS.quic)

/** Above the ports that `fetch` refuses, and below those that outgoing connections take. */
const [PORT_MIN, PORT_MAX] = [10_081, 32_000]
const AUTHENTICATOR = { name: 'authenticate', connections: 256 } as const

/** Chooses the ports, and returns the function that loads the configuration at startup and on every reload. */
export async function embeddedConfigReader(setup: Setup): Promise<(runtime?: RuntimeValues) => ConfigResult> {
  const defaults: Record<string, string> = { data_path: setup.temporaryDirectory, 'log.level': 'error' }
  let port = randomInt(PORT_MIN, PORT_MAX)
  // Workers use the ports after grpc_port, so it comes last.
  for (const key of [...FREE_PORT_KEYS, 'grpc_port']) {
    while (await isTaken(port)) port++
    defaults[key] = String(port++)
  }
  const file = { name: 'config', text: '', table: withAuthenticator(setup) }
  return (runtime) => {
    const outcome = loadConfig({ defaults, file, runtime, environment: process.env, overrides: {}, readFile: (name) => readFileSync(name) })
    return outcome.kind === 'loaded' ? outcome : { kind: 'refused', problems: outcome.problems.map(formatConfigError) }
  }
}

/** `addresses` are those of the ready line. */
export function portsOf({ settings }: LoadedConfig, addresses: readonly string[]): NodePorts {
  const ports = Object.entries(PORT_KEYS).map(([name, key]) => {
    const port = settings.get(key)?.value
    return [name, addresses.some((address) => address.endsWith(`:${port}`)) ? port : 0]
  })
  return Object.fromEntries(ports) as NodePorts
}

/** Leaves a malformed section as it is, for the loader to refuse. */
function withAuthenticator({ config, authenticator }: Setup): Setup['config'] {
  const { authentication = {} } = config
  if (authenticator === undefined || !isTable(authentication)) return config
  const { http = [] } = authentication
  return { ...config, authentication: { ...authentication, http: [http, { ...AUTHENTICATOR, ...authenticator }].flat() } }
}

const isTaken = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'EADDRINUSE'))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(false)))
  })
