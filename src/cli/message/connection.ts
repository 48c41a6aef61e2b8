// SPDX-License-Identifier: Apache-2.0
// Builds the MQTT connection settings from the options of `pub`, `sub` and `bench`.

import { isScram } from '#base/scram-client'
import type { ParsedArgs } from '../options.ts'
import { qosOf, usageError } from './message-options.ts'
import { messagePropertiesOf } from './message-properties.ts'
import type { Connection, MessageShell, Tls } from './mqtt-client.ts'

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
export function addressOf(args: ParsedArgs): Address {
  const host = args.text('host') ?? 'localhost'
  const written = args.text('url') ?? (host.includes('://') ? host : undefined)
  const isTls = ['cafile', 'capath', 'tlsVersion', 'cert', 'insecure'].some((key) => args.has(key))
  const port = args.number('port')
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
export async function connectionOf(args: ParsedArgs, address: Address, shell: MessageShell, reconnects: boolean): Promise<Connection> {
  const username = args.text('username') ?? address.username
  const isClean = !args.has('keep')
  // The broker may grant a shorter expiry.
  const expiry = args.number('connect session-expiry-interval') ?? (isClean ? undefined : EXPIRY_SECONDS_MAX)
  const clientId = args.text('id')
  if (!clientId && (!isClean || (expiry ?? 0) > 0)) throw usageError('a persistent session needs a client id: -i ID')
  const idPrefix = args.text('idPrefix')
  if (clientId !== undefined && idPrefix !== undefined) throw usageError('-i and -I cannot be used together')
  const version = VERSIONS.get(args.text('version') ?? '5') ?? 5
  const willTopic = args.text('will topic')
  const authentication = authenticationOf(args, version, username)
  return {
    url: address.url,
    version,
    clientId: idPrefix === undefined ? clientId : `${idPrefix}${shell.processId}`,
    username,
    password:
      args.text('password') ??
      address.password ??
      (username === undefined ? undefined : await shell.promptPassword(`Password of ${username}`)),
    authentication,
    isClean,
    keepaliveSeconds: args.number('keepalive') ?? KEEPALIVE_SECONDS,
    sessionExpirySeconds: expiry,
    receiveMaximum: args.number('connect receive-maximum'),
    packetBytesMax: args.number('connect maximum-packet-size'),
    userProperties: args.pairs('connect user-property'),
    tls: await tlsOf(args, shell),
    will:
      willTopic === undefined
        ? undefined
        : {
            topic: willTopic,
            payload: Buffer.from(args.text('will payload') ?? ''),
            qos: qosOf(args, 'will qos'),
            retain: args.has('will retain'),
            delaySeconds: args.number('will will-delay-interval'),
            properties: messagePropertiesOf(args, 'will'),
          },
    reconnects,
  }
}

async function tlsOf(args: ParsedArgs, shell: MessageShell): Promise<Tls> {
  const file = async (key: string): Promise<Buffer | undefined> => {
    const path = args.text(key)
    return path === undefined ? undefined : shell.readFile(path)
  }
  const ca = await file('cafile')
  const directory = args.text('capath')
  return {
    ca: directory === undefined ? ca : Buffer.from([ca ?? '', ...(await certificatesIn(directory, shell))].join('\n')),
    cert: await file('cert'),
    key: await file('key'),
    minVersion: args.text('tlsVersion')?.replace('tls', 'TLS') as Tls['minVersion'],
    isVerified: !args.has('insecure'),
  }
}

/** Like OpenSSL, trusts only the links that `openssl rehash` has made. Without any, reads the files that it would link. */
async function certificatesIn(directory: string, shell: MessageShell): Promise<readonly string[]> {
  const paths = await shell.listFiles(directory)
  const hashed = paths.filter((path) => /[/\\][\da-f]{8}\.\d+$/.test(path))
  const certificates: string[] = []
  for (const path of hashed.length > 0 ? hashed : paths.filter((name) => /\.(pem|crt|cer)$/i.test(name))) {
    const text = (await shell.readFile(path)).toString()
    if (text.includes('CERTIFICATE-----')) certificates.push(text)
  }
  if (certificates.length === 0) throw usageError(`--capath: ${directory} has no PEM certificate named *.pem, *.crt or *.cer`)
  return certificates
}

function authenticationOf(args: ParsedArgs, version: number, username: string | undefined): Connection['authentication'] {
  const method = args.text('connect authentication-method')
  const data = args.text('connect authentication-data')
  if (method === undefined && data === undefined) return undefined
  if (version !== 5) throw usageError('--auth-method requires MQTT 5')
  if (method === undefined) throw usageError('--auth-data needs --auth-method')
  if (isScram(method) && data === undefined && username === undefined) throw usageError(`${method} needs a user name: -u NAME`)
  return { method, data: data === undefined ? undefined : Buffer.from(data) }
}
