// SPDX-License-Identifier: Apache-2.0
// Translates a Mosquitto bridge into MQTT connectors: one for each combination of direction, QoS and prefixes.
import { hasMistypedReference, hasReference } from '#base/secret/reference'
import { isValidFilter } from '#base/topic-filter'
import type { Report } from '../report.ts'
import type { Table } from '../toml.ts'
import type { Scope } from './conf-file.ts'
import { type Directive, type SourceFiles, wordsOf } from './source-files.ts'

interface Route {
  readonly direction: 'in' | 'out'
  readonly qos: number
  /** The topic prefixes on the sending and the receiving broker. */
  readonly from: string
  readonly to: string
  readonly filter: string
}

const SYSTEM_CAPATH = /^\/etc\/(ssl|pki\/tls)\/certs\/?$/

export function translateBridges(bridges: readonly Scope[], source: SourceFiles): readonly Table[] {
  const counts = new Map<string, number>()
  const uniqueName = (name: string): string => {
    const count = (counts.get(name) ?? 0) + 1
    counts.set(name, count)
    return count === 1 ? name : `${name}-${count}`
  }
  return bridges.flatMap((bridge) => translate(bridge, source, uniqueName))
}

function translate(bridge: Scope, source: SourceFiles, uniqueName: (name: string) => string): readonly Table[] {
  const remote = remoteOf(bridge, source)
  if (remote === undefined) return []
  const [written = ''] = wordsOf(bridge.one('connection')?.value ?? '')
  const stem =
    written
      .replace(/[^\w.-]/g, '-')
      .replace(/^[_.-]+/, '')
      .slice(0, 50) || 'bridge'
  const routes = bridge.all('topic').flatMap((topic) => routesOf(topic, source.report))
  if (routes.length === 0) return bridge.discard('the bridge has no topic that can be imported') ?? []
  const keyOf = ({ direction, qos, from, to }: Route): string => `${direction} ${qos} ${from} ${to}`
  const groups = new Map(routes.map((route) => [keyOf(route), route]))
  const clientId = bridge.one('remote_clientid')?.value
  if (groups.size > 1) bridge.warn('remote_clientid', 'each connector has its own connection, so its name is appended to the client id')
  if (bridge.last('bridge_protocol_version')?.value !== 'mqttv50')
    bridge.warn('bridge_protocol_version', 'the connectors use MQTT 5, which loop detection needs')
  if (bridge.flag('cleansession') === true) bridge.warn('cleansession', 'not imported: connectors catch up after an outage')
  const retain = bridge.flag('bridge_outgoing_retain')
  return [...groups].map(([key, { direction, qos, from, to }]) => {
    const name = uniqueName(`${stem}-${direction}`)
    return {
      name,
      type: direction === 'out' ? 'mqtt' : 'mqtt-source',
      filter: [...new Set(routes.filter((route) => keyOf(route) === key).map(({ filter }) => filter))],
      strip_prefix: from || undefined,
      topic: to === '' ? undefined : `${to}\${topic}`,
      qos,
      retain: direction === 'out' ? retain : undefined,
      client_id: clientId !== undefined && groups.size > 1 ? `${clientId}-${name}` : clientId,
      ...remote,
    }
  })
}

/** The connection settings; undefined if the bridge is left out. */
function remoteOf(bridge: Scope, source: SourceFiles): Table | undefined {
  const omit = (reason: string): undefined => bridge.discard(`the bridge is left out, because ${reason}`)
  const [address = '', ...fallbacks] = wordsOf(bridge.one('address')?.value ?? '')
  const [username, password] = [bridge.one('remote_username')?.value, bridge.one('remote_password')?.value]
  const [cafile, capath, certfile] = ['bridge_cafile', 'bridge_capath', 'bridge_certfile'].map((name) => bridge.one(name))
  const isTls = bridge.flag('bridge_tls_use_os_certs') === true || (cafile ?? capath ?? certfile) !== undefined
  if (address === '') return omit('it has no address')
  if (bridge.one('bridge_psk') !== undefined) return omit('TLS-PSK is not supported')
  if (cafile === undefined && capath !== undefined && !SYSTEM_CAPATH.test(capath.value))
    return omit('it needs bridge_cafile instead of bridge_capath')
  if ([username, password].some((text = '') => hasReference(text) || hasMistypedReference(text)))
    return omit('its credentials would be read as a secret reference')
  if (cafile !== undefined) bridge.warn('bridge_capath', 'not imported: only bridge_cafile is trusted')
  if (fallbacks.length > 0) bridge.warn('address', 'only the first address is imported')
  const [, host = address, port = '1883'] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? []
  return {
    url: `${isTls ? 'mqtts' : 'mqtt'}://${host.includes(':') ? `[${host}]` : host}:${port}`,
    username,
    password,
    // Connectors read no files outside the data directory.
    ca: source.text(cafile),
    client_cert: source.text(certfile),
    client_key: source.text(bridge.one('bridge_keyfile')),
  }
}

/** Parses `topic PATTERN [[[out | in | both] QOS] LOCAL-PREFIX REMOTE-PREFIX]`. */
function routesOf({ at, value }: Directive, report: Report): readonly Route[] {
  const [pattern = '', way = 'out', qos = '0', local = '', remote = ''] = wordsOf(value).map((word) => (word === '""' ? '' : word))
  const filters = [local + pattern, remote + pattern]
  if (!/^(in|out|both) [012]$/i.test(`${way} ${qos}`) || /[+#]/.test(local + remote) || !filters.every((filter) => isValidFilter(filter)))
    return report.error(at, 'expected "topic PATTERN [in|out|both [QOS [LOCAL-PREFIX REMOTE-PREFIX]]]"') ?? []
  if (filters.some((filter) => /^\$|\$\{/.test(filter)))
    return report.warn(at, 'topic is not imported: connectors do not bridge topics with "$"') ?? []
  const both: readonly Route[] = [
    { direction: 'out', qos: Number(qos), from: local, to: remote, filter: local + pattern },
    { direction: 'in', qos: Number(qos), from: remote, to: local, filter: remote + pattern },
  ]
  return both.filter(({ direction }) => [direction, 'both'].includes(way.toLowerCase()))
}
