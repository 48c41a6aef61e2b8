// SPDX-License-Identifier: Apache-2.0
// Translates Mosquitto's password files into users. The hashes are kept as they are.
import { parseStoredPassword } from '#base/password'
import { userNameProblem } from '../user-name.ts'
import type { Listener } from './listeners.ts'
import { type SourceFiles, trimBlanks } from './source-files.ts'

export interface User {
  readonly at: string
  readonly hash: string
  /** The listeners whose password file has the user. */
  readonly listeners: readonly string[]
}

/** Mosquitto ignores any other entry, including those that we could verify. */
const HASH = /^(?:\$(?:6|7\$\d+)\$[A-Za-z0-9+/=]+\$[A-Za-z0-9+/]{86}==|\$argon2id\$.*)$/

/** Returns the users by name. */
export function translateUsers(listeners: readonly Listener[], source: SourceFiles): ReadonlyMap<string, User> {
  const users = new Map<string, User>()
  for (const path of new Set(listeners.flatMap(({ passwordFile }) => passwordFile ?? []))) {
    const names = listeners.filter(({ passwordFile }) => passwordFile === path).map(({ name }) => name)
    for (const [name, user] of readUsers(path, names, source)) {
      const first = users.get(name)
      if (first === undefined) users.set(name, user)
      else if (first.hash === user.hash) users.set(name, { ...first, listeners: [...first.listeners, ...names] })
      else
        source.report.warn(
          user.at,
          `not imported: '${name}' has another hash at ${first.at}; if the password is the same, extend the user's listeners`,
        )
    }
  }
  return users
}

function readUsers(path: string, listeners: readonly string[], source: SourceFiles): ReadonlyMap<string, User> {
  const { report } = source
  const users = new Map<string, User>()
  const ambiguous: string[] = []
  const lines = source.lines(path)
  if (lines.length === 0) report.warn(path, 'the file has no users, so nobody can log in with a password')
  for (const [index, { at, text }] of lines.entries()) {
    report.progress(index + 1, `of ${lines.length} users read`)
    const [name = '', hash = ''] = text.split(':').map(trimBlanks)
    const problem = hash === '' ? 'expected NAME:HASH' : (userNameProblem(name) ?? hashProblem(name, hash))
    const first = users.get(name)
    if (problem !== undefined) report.warn(at, `not imported: ${problem}`)
    else if (first === undefined) users.set(name, { at, hash, listeners })
    else if (first.hash !== hash) {
      report.warn(at, `'${name}' is not imported, because ${first.at} has another hash for it: delete the outdated line`)
      ambiguous.push(name)
    }
  }
  for (const name of ambiguous) users.delete(name)
  return users
}

const hashProblem = (name: string, hash: string): string | undefined =>
  HASH.test(hash) && parseStoredPassword(hash) !== undefined
    ? undefined
    : `'${name}' has no valid hash; mosquitto_passwd -U converts a file of plain-text passwords`
