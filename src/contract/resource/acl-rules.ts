// SPDX-License-Identifier: Apache-2.0
// Declares ACL rules.
import * as z from 'zod'
import { LABEL, SOURCE } from './fields.ts'
import { resource } from './resource.ts'

const NAME = z.string().min(1).max(1024)
const PERMISSION = z.enum(['allow', 'deny']).describe('Whether a matching request is allowed or denied.')
const ACTION = z.enum(['publish', 'subscribe', 'all']).describe('publish, subscribe or all.')
const ORDER = z.number().int().describe('Rules are evaluated in ascending order, then by name; the first that matches decides.')
const ofFile = <Schema extends z.ZodType>(schema: Schema) => schema.optional().describe('Only in rules of the configuration file.')

export const ACL_RULES = resource({
  name: 'acl-rules',
  noun: 'ACL rule',
  id: 'Rule',
  path: '/rules',
  tag: 'Rules',
  key: { name: LABEL.describe('Name of the rule: letters, digits, ".", "_" and "-".') },
  settings: {
    order: ORDER.default(0),
    permission: PERMISSION,
    action: ACTION,
    topics: z
      .array(z.string())
      .min(1)
      .optional()
      .describe('Topic filters; %u is the user name, %c the client id. All topics when left out.'),
    users: z.array(NAME).min(1).optional().describe('Only for these users.'),
    groups: z.array(NAME).min(1).optional().describe("Only for these groups in the groups_claim of the client's token."),
    clientIds: z.array(NAME).min(1).optional().describe('Only for these clients.'),
    ip: z
      .array(z.string())
      .min(1)
      .optional()
      .meta({ 'x-title': 'Addresses', description: 'Only from these addresses, or networks in CIDR notation.' }),
    qos: z.array(z.number().int().min(0).max(2)).min(1).optional().meta({ 'x-title': 'QoS', description: 'Only with these QoS levels.' }),
    retain: z.boolean().optional().describe('Only for retained messages.'),
  },
  state: {
    name: z.string().optional(),
    source: SOURCE,
    order: ORDER.optional(),
    permission: PERMISSION.optional(),
    action: ACTION.optional(),
    anonymous: ofFile(z.boolean()),
    listeners: ofFile(z.array(z.string())),
    userRegex: ofFile(z.string()),
    clientIdRegex: ofFile(z.string()),
    exactFilters: ofFile(z.array(z.string())),
    multiLevelPlaceholders: ofFile(z.boolean()),
  },
  role: 'admin',
  risk: 'access',
  tenancy: 'per-tenant',
  isInterdependent: true,
  operations: {
    list: { summary: 'List ACL rules in evaluation order; the first match decides' },
    show: { summary: 'Show an ACL rule' },
    put: {
      summary: 'Create or replace an ACL rule',
      hasNoReply: true,
      example: { order: 1, permission: 'deny', action: 'publish', users: ['meter-7'], topics: ['commands/#'] },
      ctl: { operands: 'permission action topics', example: 'r1 deny publish "plant/#" --user ann', done: 'rule {name} is in effect' },
    },
    delete: { summary: 'Delete an ACL rule', ctl: { done: 'rule {name} is deleted' } },
  },
  ctl: {
    task: 'Access',
    names: {
      permission: 'permission allow|deny',
      topics: 'topic TOPIC',
      users: 'user NAME',
      groups: 'group NAME',
      clientIds: 'client-id ID',
      ip: 'ip NETWORK',
    },
    columns: [
      ...['NAME name', 'ORDER order number', 'DOES permission', 'ACTION action', 'TOPICS topics', 'USERS users', 'CLIENTS clientIds'],
      ...['ADDRESSES ip', 'QOS qos', 'RETAIN retain', 'SOURCE source', 'GROUPS groups', 'USER-REGEX userRegex'],
      ...['CLIENT-REGEX clientIdRegex', 'EXACT-FILTERS exactFilters'],
    ],
  },
})
