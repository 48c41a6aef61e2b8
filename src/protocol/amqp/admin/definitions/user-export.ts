// SPDX-License-Identifier: Apache-2.0
// The users of a definitions file, with their tags and permissions. Users without RabbitMQ permissions are left out: the file cannot
// express their ACL rules, and importing it would take all access from them.
import { counted, quoted } from '#broker'
import type { AdminDeps } from '../common-admin.ts'

/** `explanation`, which imports ignore, names the users that could not log in to a RabbitMQ. */
export async function exportUsers(deps: AdminDeps, only: string | undefined, withHashes = false) {
  const { users, permissions, share } = deps
  const sections = { users: [] as object[], permissions: [] as object[], topic_permissions: [] as object[] }
  const withoutHash: string[] = []
  await share.each([...permissions.records.values()], ({ userName: user, ...record }) => {
    const isSelected = ({ vhost }: { readonly vhost: string }): boolean => (only ?? vhost) === vhost
    // An import replaces all permissions of the users that the file lists, so the file of one virtual host lists none.
    if (only === undefined) {
      const hash = withHashes ? hashFieldsOf(deps, user) : undefined
      if (hash === undefined) withoutHash.push(user)
      sections.users.push({ name: user, tags: users.get(user)?.tags ?? [], ...hash })
    }
    for (const one of record.permissions.filter(isSelected)) sections.permissions.push({ user, ...one })
    for (const one of record.topicPermissions.filter(isSelected)) sections.topic_permissions.push({ user, ...one })
  })
  if (withoutHash.length === 0) return sections
  const advice = withHashes
    ? 'only the hashes that came from RabbitMQ can be exported, so set these passwords there again'
    : "'robustmq ctl definitions export --password-hashes' includes those that came from RabbitMQ"
  return {
    ...sections,
    explanation: `no password is exported for ${counted(withoutHash.length, 'user')} (${quoted(withoutHash)}); ${advice}`,
  }
}

/** Undefined unless the cluster stores the user's password in RabbitMQ's format. */
function hashFieldsOf({ users, managedSecurity }: AdminDeps, user: string): object | undefined {
  if (users.get(user)?.source !== 'cluster') return undefined
  const [, digest, hash] = /^rabbitmq_(sha\d+)\$(.+)$/.exec(managedSecurity.users.entries.get(user)?.passwordHash ?? '') ?? []
  return hash === undefined ? undefined : { password_hash: hash, hashing_algorithm: `rabbit_password_hashing_${digest}` }
}
