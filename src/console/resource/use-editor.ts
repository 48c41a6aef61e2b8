// SPDX-License-Identifier: Apache-2.0
// Hook that gives a page what its resource forms and buttons share.
import { useMemo } from 'preact/hooks'
import type { AdminApi } from '../api/admin-api.ts'
import type { Role } from '../api/types.ts'
import { usePolled } from '../api/use-polled.ts'
import { type ActionRunner, useActionRunner } from '../component/use-action-runner.ts'
import { hasRole } from '../page/page.ts'
import { type Declaration, type Declarations, declarationsIn, type OperationName, type ResourceOperation } from './declarations.ts'

const RETRY_MS = 10_000

export interface Editor {
  readonly api: AdminApi
  readonly role: Role
  readonly actions: ActionRunner
  /** Undefined while they load. */
  readonly declarations: Declarations | undefined
}

export function useDeclarations(api: AdminApi) {
  const { value: document, failure } = usePolled('document', RETRY_MS, () => api.document())
  return { declarations: useMemo(() => document && declarationsIn(document), [document]), failure }
}

/** `onDone` lets the page reload its data after an action. */
export function useEditor({ api, role }: Pick<Editor, 'api' | 'role'>, onDone: () => void): Editor {
  const { declarations, failure } = useDeclarations(api)
  const actions = useActionRunner(onDone)
  return { api, role, actions: { ...actions, failure: actions.failure ?? failure }, declarations }
}

export interface Target {
  readonly declaration: Declaration
  readonly operation: ResourceOperation
}

/** The first of these operations that the resource has, if the user's role allows it. */
export function targetOf({ declarations, role }: Editor, resource: string, names: readonly OperationName[]): Target | undefined {
  const declaration = declarations?.get(resource)
  const [operation] = names.flatMap((name) => declaration?.operations[name] ?? [])
  return declaration && operation && hasRole(role, operation.role) ? { declaration, operation } : undefined
}
