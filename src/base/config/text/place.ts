// SPDX-License-Identifier: Apache-2.0
// Paths and addresses as configurations hold them, and what people write in their place.
import { hostOf, isNodeAddress, isWildcard } from '../../address.ts'
import { parseIpAddress } from '../../ip-network.ts'

const HOME = /^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/

/** A path below the home directory, written out. Without a known one the path stays, and is refused. */
export const withHome = (value: unknown, home: string | undefined): unknown =>
  typeof value === 'string' && home !== undefined && home !== '' ? value.replace(HOME, () => home.replace(/\/$/, '')) : value

const isPath = (text: string): boolean => /^(?![~$])\P{Cc}*$/u.test(text) && !text.includes('${')

function explainPath(text: string): string | undefined {
  if (/\p{Cc}/u.test(text))
    return 'a path without tabs and line ends: in double quotes a backslash begins an escape, so write / or use single quotes'
  if (!isPath(text))
    return 'a path without variables: only ~/ and $HOME/ at its beginning stand for something, the home directory, if HOME is set'
  return undefined
}

const PATH = { path: true, explain: explainPath } as const
const WHERE = 'absolute, below ~/, or relative to where the server is started'

export const DIRECTORY = {
  ...PATH,
  pattern: { test: (text: string) => text !== '' && isPath(text) },
  expected: `a directory, ${WHERE}`,
} as const
export const FILE = { ...PATH, pattern: DIRECTORY.pattern, expected: `a file, ${WHERE}` } as const
export const FILE_OR_NONE = { ...PATH, pattern: { test: isPath }, expected: `a file, ${WHERE}; "" for none` } as const

/** What is made of digits and points, or has a colon, is an address or a mistake. */
const isHost = (text: string): boolean =>
  /^[\w.:-]{1,253}$/.test(text) && (/[^\d.]/.test(text) && !text.includes(':') ? true : parseIpAddress(text) !== undefined)

function explainHost(text: string): string | undefined {
  if (/^(\*|)$/.test(text)) return 'an IP address or a host name; "0.0.0.0" is for all of this machine'
  const inner = /^\[(.*)\]$/.exec(text)?.[1]
  if (inner !== undefined) return `no brackets: "${inner}"`
  return /^[^:]+:\d+$/.test(text) ? 'an address alone: its port has a key of its own' : undefined
}

export const HOST = { pattern: { test: isHost }, expected: 'an IP address or a host name', explain: explainHost } as const

export interface AdvertisedAddress {
  readonly host: string
  readonly port: number | undefined
}

/** Reads 'host', 'host:port', '::1' or '[::1]:port'. Undefined for anything at which no client can reach a server. */
export function readAdvertised(text: string): AdvertisedAddress | undefined {
  const [host, port] = isNodeAddress(text) ? [hostOf(text), Number(text.slice(text.lastIndexOf(':') + 1))] : [text, undefined]
  return isHost(host) && !isWildcard(host) ? { host, port } : undefined
}

export const ADVERTISED = {
  pattern: { test: (text: string) => text === '' || readAdvertised(text) !== undefined },
  expected: 'a host or host:port that clients can reach, such as "broker.example:9092": no scheme, and not "0.0.0.0"; "" for none',
} as const
