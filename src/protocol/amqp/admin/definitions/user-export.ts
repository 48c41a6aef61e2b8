// SPDX-License-Identifier: Apache-2.0
// The users of a definitions file, with their tags and permissions. Passwords are never exported. Nor are users without RabbitMQ
// permissions: the file cannot express their ACL rules, and importing it would take all access from them.
import type { AdminDeps } from '../common-admin.ts'

export async function exportUsers({ users, permissions, share }: AdminDeps, only: string | undefined) {
  const sections = { users: [] as object[], permissions: [] as object[], topic_permissions: [] as object[] }
  await share.each([...permissions.records.values()], ({ userName: user, ...record }) => {
    const isSelected = ({ vhost }: { readonly vhost: string }): boolean => (only ?? vhost) === vhost
    // An import replaces all permissions of the users that the file lists, so the file of one virtual host lists none.
    if (only === undefined) sections.users.push({ name: user, tags: users.get(user)?.tags ?? [] })
    for (const one of record.permissions.filter(isSelected)) sections.permissions.push({ user, ...one })
    for (const one of record.topicPermissions.filter(isSelected)) sections.topic_permissions.push({ user, ...one })
  })
  return sections
}
