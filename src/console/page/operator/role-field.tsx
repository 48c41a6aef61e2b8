// SPDX-License-Identifier: Apache-2.0
// Form field that selects the role of an operator or API key.
import type { Role } from '../../api/types.ts'
import { SelectField } from '../../part/dialog-form.tsx'

const ROLES: readonly (readonly [Role, string])[] = [
  ['viewer', 'viewer: read-only'],
  ['operator', 'operator: also manages clients and messages'],
  ['admin', 'admin: full access'],
]

const INGEST = ['ingest', 'ingest: only publishes over HTTP'] as const

export const RoleField = ({ value = 'viewer', isOfKey = false }: { readonly value?: Role; readonly isOfKey?: boolean }) => (
  <SelectField name="role" label="Role" options={isOfKey ? [INGEST, ...ROLES] : ROLES} value={value} />
)
