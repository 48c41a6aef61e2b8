// SPDX-License-Identifier: Apache-2.0
// How a change lets further clients log in, or gives an account more privileges.
import { isLoopback } from '#base/address'
import { inTurns } from '#base/async/turns'
import { BUILT_IN_USERS } from '#base/config/section/authentication-schema'
import type { Clock } from '#base/port/clock'
import { userNameOf } from '#base/text/saslprep'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'
import type { AccessPolicy } from './access-policy.ts'
import { PASSWORDS_UNCHECKED } from './access-warnings.ts'
import type { ListenerLogins } from './listener-logins.ts'
import type { UserEntry } from './user-table.ts'

const PRIVILEGED_TAGS: readonly string[] = ['management', 'policymaker', 'monitoring', 'administrator', 'impersonator']

export function loginEffects(before: readonly ListenerLogins[], after: readonly ListenerLogins[]): readonly Effect[] {
  const listenersByGain = new Map<string, string[]>()
  for (const is of after) {
    const { name } = is.listener
    const was = before.find(({ protocol, listener }) => protocol === is.protocol && listener.name === name)
    for (const gain of was === undefined ? opening(is) : gainsOf(was, is))
      listenersByGain.set(gain, [...(listenersByGain.get(gain) ?? []), name])
  }
  return Array.from(listenersByGain, ([gain, names]) => ({ kind: 'access-widens', message: `${gain} (listener ${listNames(names)})` }))
}

/** A listener on the loopback interface gives nobody access who had none. */
const opening = ({ listener, allowsAnonymous }: ListenerLogins): readonly string[] =>
  isLoopback(listener.host) ? [] : [`other machines can connect${allowsAnonymous ? ' without credentials' : ''}`]

function* gainsOf(was: ListenerLogins, is: ListenerLogins): Iterable<string> {
  if (isLoopback(was.listener.host)) yield* opening(is)
  if (is.allowsAnonymous && !was.allowsAnonymous) yield `clients can connect without credentials, by ${is.anonymousSetting}`
  if (is.allowsAnonymous && is.sources.length === 0 && was.sources.length > 0) yield PASSWORDS_UNCHECKED
  // The built-in users are compared one by one.
  for (const source of is.sources)
    if (source !== BUILT_IN_USERS && !was.sources.includes(source)) yield `the users of the source '${source}' can log in`
  if (is.identity !== 'none' && is.identity !== was.identity)
    yield `a client certificate logs in under its ${is.identity}, without a password`
  if (was.listener.tls?.verifyClient === 'required' && is.listener.tls?.verifyClient !== 'required')
    yield 'clients can connect without a certificate'
}

/** A new user is reported only for its privileges, because creating it is meant to let it log in. */
export async function privilegeEffects(clock: Clock, before: AccessPolicy, after: AccessPolicy): Promise<readonly Effect[]> {
  const usersByGain = new Map<string, string[]>()
  const previous = new Map<string, UserEntry>()
  await inTurns(clock, before.settings.users, (user) => void previous.set(userNameOf(user.userName), user))
  await inTurns(clock, after.settings.users, (user) => {
    for (const gain of gainedPrivileges(previous.get(userNameOf(user.userName)), user)) {
      const names = usersByGain.get(gain) ?? []
      names.push(user.userName)
      usersByGain.set(gain, names)
    }
  })
  return Array.from(usersByGain, ([gain, names]) => ({ kind: 'access-widens', message: `${listNames(names)} ${gain}` }))
}

function* gainedPrivileges(was: UserEntry | undefined, is: UserEntry): Iterable<string> {
  if (is.superuser === true && was?.superuser !== true) yield 'bypasses all ACL rules and permissions'
  if (is.link === true && was?.link !== true) yield 'can link an edge to this cluster'
  const tags = PRIVILEGED_TAGS.filter((tag) => is.tags?.includes(tag) === true && was?.tags?.includes(tag) !== true)
  if (tags.length > 0) yield `has the privileges of RabbitMQ's ${listNames(tags)}`
  if (was?.listeners !== undefined && is.listeners?.every((name) => was.listeners?.includes(name)) !== true)
    yield 'can log in on further listeners'
}
