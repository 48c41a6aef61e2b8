// SPDX-License-Identifier: Apache-2.0
// Explains that RabbitMQ permissions restrict a user in all protocols, when a change starts that or seems to end it.
import type { Effect } from '#contract/change/effect'
import type { AmqpContext } from '../context.ts'

type Deps = Pick<AmqpContext, 'permissions' | 'users'>

/** Call before the user is given a permission or topic permission. */
export const noticesOfGrant = (deps: Deps, user: string): readonly Effect[] =>
  deps.permissions.recordOf(user) === undefined
    ? notice(deps, user, 'becomes restricted to what its permissions grant, also over MQTT, Kafka and RocketMQ')
    : []

/** Call before one of the user's permissions is deleted. */
export const noticesOfRevocation = (deps: Deps, user: string): readonly Effect[] =>
  deps.permissions.list({ user }).length === 1 ? notice(deps, user, 'loses its last permission and stays restricted in every protocol') : []

const notice = ({ users }: Deps, user: string, text: string): readonly Effect[] => [
  users.get(user)?.superuser === true
    ? { kind: 'no-effect', message: `user '${user}' is a superuser, whom permissions do not restrict` }
    : { kind: 'notice', message: `user '${user}' ${text}; 'robustmq ctl permissions lift' returns it to the ACL rules` },
]
