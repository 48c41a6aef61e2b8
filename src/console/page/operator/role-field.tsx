// SPDX-License-Identifier: Apache-2.0
// Form field that selects the role of an operator or API key.
import type { Role } from '../../api/types.ts'
import { SelectField } from '../../component/dialog-form.tsx'

const ROLES: readonly (readonly [Role, string])[] = [
  ['viewer', 'viewer: read-only'],
  ['operator', 'operator: also manages clients and messages'],
  ['admin', 'admin: full access'],
]

const INGEST = ['ingest', 'ingest: only publishes over HTTP'] as const
const REGISTRY = ['registry', 'registry: only reads and registers Kafka schemas'] as const

export const RoleField = ({ value = 'viewer', isForApiKey = false }: { readonly value?: Role; readonly isForApiKey?: boolean }) => (
  <SelectField name="role" label="Role" options={isForApiKey ? [INGEST, REGISTRY, ...ROLES] : ROLES} value={value} />
)
