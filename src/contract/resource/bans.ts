// SPDX-License-Identifier: Apache-2.0
// Declares bans of clients.
import * as z from 'zod'
import { TIME, TYPED_TIME_FORMS, typedTime } from '../http/route.ts'
import { resource } from './resource.ts'

export const BAN_KINDS = ['client-id', 'username', 'address'] as const

export const BANS = resource({
  name: 'bans',
  noun: 'ban',
  id: 'Ban',
  path: '/bans',
  tag: 'Bans',
  key: {
    kind: z.enum(BAN_KINDS).describe('client-id, username or address.'),
    value: z.string().min(1).max(1024).describe('Client id, user name, address, or network as 192.0.2.0/24.'),
  },
  settings: {
    reason: z.string().max(1024).default('').describe('Reason for the ban.'),
    until: z
      .string()
      .refine((text) => text === 'never' || typedTime(text) !== undefined, `expected "never", or a time as ${TYPED_TIME_FORMS}`)
      .optional()
      .meta({ description: 'Expiry, such as 2026-12-31 or now+7d. Omit for a permanent ban.', examples: ['now+7d', 'never'] }),
  },
  state: { by: z.string().describe('Who made it.'), createdAt: TIME, until: TIME.optional().describe('Missing for no end.') },
  role: 'operator',
  risk: 'access',
  tenancy: 'per-tenant',
  allowsNul: true,
  operations: {
    list: { summary: 'List bans' },
    show: { summary: 'Show a ban' },
    create: { summary: 'Ban clients, and disconnect those that are connected', isUpsert: true, audit: 'repair' },
    delete: { summary: 'Lift a ban', ctl: { done: 'the ban of {kind} {value} is ended' } },
  },
  ctl: {
    task: 'Access',
    names: { reason: 'reason TEXT', until: 'until TIME' },
    columns: ['KIND kind', 'VALUE value', 'UNTIL until time', 'REASON reason', 'BY by', 'CREATED createdAt time'],
  },
})
