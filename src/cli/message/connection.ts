// SPDX-License-Identifier: Apache-2.0
// Builds the MQTT connection settings from the options of `pub`, `sub` and `bench`.

import type { ParsedArgs } from '../options.ts'
import { qosOf, usageError } from './message-options.ts'
import { messagePropertiesOf } from './message-properties.ts'
import type { Connection, MessageShell } from './mqtt-client.ts'
import { isScram } from './scram-client.ts'

const KEEPALIVE_SECONDS = 60
const EXPIRY_SECONDS_MAX = 0xffff_ffff
const WEB_SOCKET_PATH = '/mqtt'

export interface Address {
  readonly url: string
  readonly username: string | undefined
  readonly password: string | undefined
  /** The topic in `-L mqtt://host/topic`. */
  readonly topic: string | undefined
}

/** Throws configInvalid for a malformed URL. */
export function addressOf(given: ParsedArgs): Address {
  const host = given.text('host') ?? 'localhost'
  const written = given.text('url') ?? (host.includes('://') ? host : undefined)
  const isTls = ['cafile', 'cert', 'insecure'].some((key) => given.has(key))
  const port = given.number('port')
  if (written === undefined) {
    const isBare = host.includes(':') && !host.startsWith('[')
    return {
      url: urlOf(isTls ? 'mqtts' : 'mqtt', isBare ? `[${host}]` : host, port, ''),
      username: undefined,
      password: undefined,
      topic: undefined,
    }
  }
  const parts = /^(mqtts?|wss?):\/\/(?:([^:@/]*)(?::([^@/]*))?@)?(\[[^\]/]+\]|[^:/?#]+)(?::(\d{1,5}))?(\/.*)?$/s.exec(written)
  if (parts === null) throw usageError(`'${written}' is not a valid address: expected mqtt://HOST:PORT, mqtts://, ws:// or wss://`)
  const [, scheme = '', username, password, name = '', ownPort, path = ''] = parts
  const isWebSocket = scheme.startsWith('ws')
  return {
    url: urlOf(scheme, name, port ?? (ownPort === undefined ? undefined : Number(ownPort)), isWebSocket ? path || WEB_SOCKET_PATH : ''),
    username: username && decoded(username),
    password: password && decoded(password),
    topic: isWebSocket || path.length < 2 ? undefined : decoded(path.slice(1)),
  }
}

const PORTS: Readonly<Record<string, number>> = { mqtt: 1883, mqtts: 8883, ws: 8083, wss: 8084 }

const urlOf = (scheme: string, host: string, port: number | undefined, path: string): string =>
  `${scheme}://${host}:${port ?? PORTS[scheme]}${path}`

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (error) {
    if (!(error instanceof URIError)) throw error
    throw usageError(`'${text}' has an invalid percent escape: write '%' as %25`)
  }
}

const VERSIONS: ReadonlyMap<string, 3 | 4> = new Map([
  ['3.1.1', 4],
  ['mqttv311', 4],
  ['311', 4],
  ['4', 4],
  ['3.1', 3],
  ['mqttv31', 3],
  ['31', 3],
  ['3', 3],
])

/** Prompts for the password if a user name is given without one. */
export async function connectionOf(given: ParsedArgs, address: Address, shell: MessageShell, isKept: boolean): Promise<Connection> {
  const file = async (key: string): Promise<Buffer | undefined> => {
    const path = given.text(key)
    return path === undefined ? undefined : shell.readFile(path)
  }
  const username = given.text('username') ?? address.username
  const isClean = !given.has('keep')
  // The broker may grant a shorter expiry.
  const expiry = given.number('connect session-expiry-interval') ?? (isClean ? undefined : EXPIRY_SECONDS_MAX)
  const clientId = given.text('id')
  if (!clientId && (!isClean || (expiry ?? 0) > 0)) throw usageError('a persistent session needs a client id: -i ID')
  const version = VERSIONS.get(given.text('version') ?? '5') ?? 5
  const willTopic = given.text('will topic')
  const authentication = authenticationOf(given, version, username)
  return {
    url: address.url,
    version,
    clientId,
    username,
    password:
      given.text('password') ??
      address.password ??
      (username === undefined ? undefined : await shell.askPassword(`Password of ${username}`)),
    authentication,
    isClean,
    keepaliveSeconds: given.number('keepalive') ?? KEEPALIVE_SECONDS,
    sessionExpirySeconds: expiry,
    receiveMaximum: given.number('connect receive-maximum'),
    packetBytesMax: given.number('connect maximum-packet-size'),
    userProperties: given.pairs('connect user-property'),
    tls: { ca: await file('cafile'), cert: await file('cert'), key: await file('key'), isVerified: !given.has('insecure') },
    will:
      willTopic === undefined
        ? undefined
        : {
            topic: willTopic,
            payload: Buffer.from(given.text('will payload') ?? ''),
            qos: qosOf(given, 'will qos'),
            retain: given.has('will retain'),
            delaySeconds: given.number('will will-delay-interval'),
            properties: messagePropertiesOf(given, 'will'),
          },
    isKept,
  }
}

function authenticationOf(given: ParsedArgs, version: number, username: string | undefined): Connection['authentication'] {
  const method = given.text('connect authentication-method')
  const data = given.text('connect authentication-data')
  if (method === undefined && data === undefined) return undefined
  if (version !== 5) throw usageError('--auth-method requires MQTT 5')
  if (method === undefined) throw usageError('--auth-data needs --auth-method')
  if (isScram(method) && data === undefined && username === undefined) throw usageError(`${method} needs a user name: -u NAME`)
  return { method, data: data === undefined ? undefined : Buffer.from(data) }
}
