// SPDX-License-Identifier: Apache-2.0
// Declares users, and the cluster's decision about anonymous clients. An item has no signing key, which is as good as a password (D-4620).
import * as z from 'zod'
import { SOURCE } from './fields.ts'
import { resource } from './resource.ts'

export const USER_NAME = z.string().min(1).max(1024).meta({ 'x-title': 'User name', description: 'Name of the user.' })

/** RabbitMQ's tools write the tags of a user as one string. */
export const splitTags = (text: string): string[] => text.split(/[\s,]+/).filter((tag) => tag !== '')

const TAGS_TEXT = "RabbitMQ's tags: management, policymaker, monitoring or administrator."
const TAG_LIST = z.array(z.string()).max(32)
const TYPED_TAGS = z
  .union([TAG_LIST, z.string().max(1024).transform(splitTags)])
  .describe(`${TAGS_TEXT} A list, or one string with commas.`)
const LINK = z.boolean().describe('The user may link an edge to this cluster.')

export const USERS = resource({
  name: 'users',
  noun: 'user',
  id: 'User',
  path: '/users',
  tag: 'Users',
  key: { username: USER_NAME },
  settings: {
    passwordHash: z.string().optional().describe('In place of the password, as `robustmq --hash-password` writes it.'),
    secondHash: z.string().optional().describe('With passwordHash, the hash for the other SCRAM mechanism.'),
    superuser: z.boolean().default(false).describe('A superuser bypasses ACL rules and permissions.'),
    link: LINK.default(false),
    tags: TAG_LIST.default([]).describe(TAGS_TEXT),
  },
  secrets: ['passwordHash', 'secondHash'],
  state: {
    link: LINK.optional(),
    restricted: z.boolean().describe('The user may do only what its RabbitMQ permissions grant.'),
    signingKey: z.boolean().describe('RocketMQ clients can log in with a signature alone.'),
    source: SOURCE,
  },
  options: {
    password: z.string().min(1).max(1024).optional().meta({ description: 'The password. Only its hash is stored.', writeOnly: true }),
    signingKey: z
      .boolean()
      .optional()
      .describe("Store a key that verifies RocketMQ's signatures. Needs the password. Default: true if the cluster serves RocketMQ."),
    allowAnonymous: z.boolean().optional().meta({
      'x-title': 'Allow anonymous clients',
      description: 'Required with the first user: whether anonymous clients may still connect.',
    }),
  },
  filters: { username: z.string().optional().describe('Only users whose name contains this text.') },
  role: 'admin',
  risk: 'access',
  tenancy: 'per-tenant',
  operations: {
    list: { summary: 'List users' },
    show: { summary: 'Show a user' },
    create: {
      summary: 'Create a user',
      body: ['password', 'signingKey', 'allowAnonymous'],
      settings: { tags: TYPED_TAGS.optional() },
      example: { username: 'meter-7', password: 'correct horse', allowAnonymous: true },
    },
    update: {
      summary: 'Change the password, role or tags of a user',
      method: 'put',
      body: ['password', 'signingKey'],
      settings: { tags: TYPED_TAGS.optional() },
      example: { password: 'correct horse' },
    },
    delete: { summary: 'Delete a user and its permissions; its clients are disconnected', ctl: { done: 'user {username} is deleted' } },
  },
  ctl: {
    task: 'Access',
    names: { tags: 'tags TAG,...' },
    columns: [
      ...['USERNAME username', 'SUPERUSER superuser flag', 'SOURCE source', 'TAGS tags'],
      ...['RESTRICTED restricted flag', 'SIGNING-KEY signingKey flag'],
    ],
  },
})

/** Only for `default`: an anonymous client reaches another tenant only through a listener of that tenant. */
export const ANONYMOUS_ACCESS = resource({
  name: 'anonymous',
  noun: 'decision about anonymous clients',
  id: 'AnonymousAccess',
  path: '/anonymous-access',
  tag: 'Users',
  key: {},
  settings: {
    allowed: z.boolean().describe('Accept clients without credentials. An acceptance counts only while the cluster has a user.'),
  },
  dependsOn: ['config'],
  // Without the decision, a cluster whose users are pruned too would admit everybody.
  isNeverPruned: true,
  role: 'admin',
  risk: 'access',
  operations: { show: { summary: "Show the cluster's stored decision about anonymous clients" } },
  ctl: { task: 'Access' },
})
