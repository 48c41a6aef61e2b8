// SPDX-License-Identifier: Apache-2.0
// Validates paths and host addresses, with advice for common errors.
import { hostOf, isNodeAddress, isWildcard } from '../../address.ts'
import { parseIpAddress } from '../../ip-network.ts'

const HOME = /^(?:~|\$HOME|\$\{HOME\})(?=\/|$)/

/** Expands a leading ~ or $HOME. If the home directory is unknown, the path is unchanged and fails validation. */
export const withHome = (value: unknown, home: string | undefined): unknown =>
  typeof value === 'string' && home !== undefined && home !== '' ? value.replace(HOME, () => home.replace(/\/$/, '')) : value

const isPath = (text: string): boolean => /^(?![~$])\P{Cc}*$/u.test(text) && !text.includes('${')

function explainPath(text: string): string | undefined {
  if (/\p{Cc}/u.test(text))
    return 'a path without tabs and line ends: in double quotes a backslash begins an escape, so write / or use single quotes'
  if (!isPath(text)) return 'a path without variables: only a leading ~/ or $HOME/ is expanded, if HOME is set'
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

/** A string of digits and dots, or one with a colon, must be a valid IP address. */
const isHost = (text: string): boolean =>
  /^[\w.:-]{1,253}$/.test(text) && (/[^\d.]/.test(text) && !text.includes(':') ? true : parseIpAddress(text) !== undefined)

function explainHost(text: string): string | undefined {
  if (/^(\*|)$/.test(text)) return 'an IP address or a host name; "0.0.0.0" binds all interfaces'
  const inner = /^\[(.*)\]$/.exec(text)?.[1]
  if (inner !== undefined) return `no brackets: "${inner}"`
  return /^[^:]+:\d+$/.test(text) ? 'an address without a port: the port is a separate key' : undefined
}

export const HOST = { pattern: { test: isHost }, expected: 'an IP address or a host name', explain: explainHost } as const

export interface AdvertisedAddress {
  readonly host: string
  readonly port: number | undefined
}

/** Parses 'host', 'host:port', '::1' or '[::1]:port'. Undefined for invalid and wildcard addresses. */
export function readAdvertised(text: string): AdvertisedAddress | undefined {
  const [host, port] = isNodeAddress(text) ? [hostOf(text), Number(text.slice(text.lastIndexOf(':') + 1))] : [text, undefined]
  return isHost(host) && !isWildcard(host) ? { host, port } : undefined
}

export const ADVERTISED = {
  pattern: { test: (text: string) => text === '' || readAdvertised(text) !== undefined },
  expected: 'a host or host:port that clients can reach, such as "broker.example:9092": no scheme, and not "0.0.0.0"; "" for none',
} as const
