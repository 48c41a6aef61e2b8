// SPDX-License-Identifier: Apache-2.0
// Translates each Mosquitto bridge into an `mqtt-bridge` connector, which takes the same topic lines.

import { BRIDGE_TOPIC_SYNTAX, type BridgeTopic, bridgeTopicProblem, isBridgeable, parseBridgeTopic } from '#base/bridge-topic'
import { hasMistypedReference, hasReference } from '#base/secret/reference'
import { ANY_SERVER_NAME } from '#base/server-name'
import type { Table } from '../../text/toml.ts'
import type { Report } from '../report.ts'
import type { Scope } from './conf-file.ts'
import { type Directive, type SourceFiles, wordsOf } from './source-files.ts'

const SYSTEM_CAPATH = /^\/etc\/(ssl|pki\/tls)\/certs\/?$/
const VERSIONS: Readonly<Record<string, string>> = { mqttv31: '3.1', mqttv311: '3.1.1', mqttv50: '5' }
/** Mosquitto raises a lower value to this. */
const KEEP_ALIVE_SECONDS_MIN = 5

const isReference = (text = ''): boolean => hasReference(text) || hasMistypedReference(text)

export function translateBridges(bridges: readonly Scope[], source: SourceFiles): readonly Table[] {
  const names = new Set<string>()
  const uniqueName = (stem: string): string => {
    let name = stem
    for (let count = 2; names.has(name); count++) name = `${stem}-${count}`
    names.add(name)
    return name
  }
  return bridges.map((bridge) => translate(bridge, source, uniqueName)).filter((table) => table !== undefined)
}

function translate(bridge: Scope, source: SourceFiles, uniqueName: (name: string) => string): Table | undefined {
  const remote = remoteOf(bridge, source)
  if (remote === undefined) return undefined
  const [written = ''] = wordsOf(bridge.one('connection')?.value ?? '')
  const stem =
    written
      .replace(/[^\w.-]/g, '-')
      .replace(/^[_.-]+/, '')
      .slice(0, 50) || 'bridge'
  const topics = topicLinesOf(bridge, source.report)
  if (topics.length === 0) return bridge.discard('the bridge has no topic that can be imported')
  const clientId = bridge.one('remote_clientid')?.value
  if (clientId === undefined)
    bridge.warn(
      'connection',
      `the bridge gets a new client id, so it loses its session at the remote broker and whatever is tied to the id there; to keep them, set client_id = "HOSTNAME.${written}"`,
    )
  return {
    name: uniqueName(stem),
    type: 'mqtt-bridge',
    topics,
    client_id: clientId,
    ...sessionOf(bridge),
    ...stateOf(bridge, clientId),
    ...remote,
  }
}

function sessionOf(bridge: Scope): Table {
  const isClean = bridge.flag('cleansession')
  const isLocalClean = bridge.flag('local_cleansession')
  if (isLocalClean ?? isClean)
    bridge.warn(
      isLocalClean ? 'local_cleansession' : 'cleansession',
      'messages that are published here during an outage are forwarded afterwards, where Mosquitto drops them',
    )
  if ((bridge.last('start_type')?.value ?? 'automatic') !== 'automatic') bridge.warn('start_type', 'the bridge always stays connected')
  const keepAlive = bridge.number('keepalive_interval')
  return {
    version: VERSIONS[bridge.choice('bridge_protocol_version', Object.keys(VERSIONS)) ?? 'mqttv311'],
    bridge_bit: bridge.flag('try_private'),
    clean_session: isClean,
    keep_alive: keepAlive === undefined ? undefined : `${Math.max(KEEP_ALIVE_SECONDS_MIN, keepAlive)}s`,
    unsubscribe: bridge.flag('bridge_attempt_unsubscribe'),
    retain: bridge.flag('bridge_outgoing_retain'),
    max_packet_size: bridge.number('bridge_max_packet_size') || undefined,
  }
}

function stateOf(bridge: Scope, clientId = ''): Table {
  const topic = bridge.one('notification_topic')?.value
  const isLocal = bridge.flag('notifications_local_only') === true
  if (bridge.flag('notifications') === false) return {}
  if (topic === undefined ? !/[/+#]/.test(clientId) : isBridgeable(topic) && !isReference(topic))
    return { state: isLocal ? 'local' : 'both', state_topic: topic }
  bridge.warn(
    topic === undefined ? 'remote_clientid' : 'notification_topic',
    'the state of the bridge is not published, because its topic is reserved in RobustMQ',
  )
  return {}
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
  if ([username, password].some(isReference)) return omit('its credentials would be read as a secret reference')
  if (cafile !== undefined) bridge.warn('bridge_capath', 'not imported: only bridge_cafile is trusted')
  const isAnyName = bridge.flag('bridge_insecure') === true && isTls
  if (isAnyName && cafile === undefined)
    bridge.warn('bridge_insecure', "not imported without bridge_cafile: set server_name to a name in the remote broker's certificate")
  if (bridge.flag('round_robin') !== true && fallbacks.length > 0)
    bridge.warn('address', 'the bridge returns to the first address only when its connection to another one ends')
  const urlOf = (written: string): string => {
    const [, host = written, port = '1883'] = /^\[?(.*?)\]?:(\d+)$/.exec(written) ?? []
    return `${isTls ? 'mqtts' : 'mqtt'}://${host.includes(':') ? `[${host}]` : host}:${port}`
  }
  return {
    url: urlOf(address),
    fallback_urls: fallbacks.length === 0 ? undefined : fallbacks.map(urlOf),
    username,
    password,
    // Connectors read no files outside the data directory.
    ca: source.text(cafile),
    server_name: isAnyName && cafile !== undefined ? ANY_SERVER_NAME : undefined,
    client_cert: source.text(certfile),
    client_key: source.text(bridge.one('bridge_keyfile')),
  }
}

interface TopicLine extends BridgeTopic {
  readonly at: string
  readonly text: string
}

/** Mosquitto unsubscribes from the remote filter of each `out` line, which cancels an earlier line's subscription to the same filter. */
function topicLinesOf(bridge: Scope, report: Report): readonly string[] {
  const lines = bridge.all('topic').flatMap((topic) => topicLineOf(topic, report) ?? [])
  const lastByFilter = new Map(lines.map((line) => [line.remotePrefix + line.pattern, line]))
  const unsubscribes = bridge.flag('bridge_attempt_unsubscribe') !== false
  return lines.flatMap(({ at, text, direction, pattern, remotePrefix }) => {
    const last = lastByFilter.get(remotePrefix + pattern)
    if (!unsubscribes || direction === 'out' || last?.direction !== 'out') return text
    report.warn(
      at,
      `nothing is received for this line. In Mosquitto, ${last.at} cancels its subscription, so only retained messages arrive; to receive all, move it below that line`,
    )
    return direction === 'in' ? [] : text.replace(/^("[^"]*"|\S+) both/i, '$1 out')
  })
}

function topicLineOf({ at, value }: Directive, report: Report): TopicLine | undefined {
  const text = wordsOf(value).join(' ')
  const topic = parseBridgeTopic(text)
  if (topic === undefined) return report.error(at, `expected "topic ${BRIDGE_TOPIC_SYNTAX}"`)
  const problem = isReference(text) ? 'it would be read as a secret reference' : bridgeTopicProblem(topic)
  if (problem === undefined) return { ...topic, at, text }
  return report.warn(at, `topic is not imported, so its messages are not bridged: ${problem}`)
}
