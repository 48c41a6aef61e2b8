// SPDX-License-Identifier: Apache-2.0
// Connectors can be created through the admin API, so the node's environment decides where they may use its IAM role (D-2921).
import type { Environment } from '#base/secret/reference'

const VARIABLE = 'CONNECTOR_ROLE_URLS'

/** Why a connector with these validated settings may not run, if it asks for the role. */
export function roleRefusal({ node_role, url }: Readonly<Record<string, unknown>>, environment: Environment): string | undefined {
  if (node_role === undefined) return undefined
  const granted = environment[VARIABLE]?.split(',').flatMap((entry) => folderOf(entry) ?? []) ?? []
  const folder = folderOf(String(url))
  if (granted.some((prefix) => folder?.startsWith(prefix) === true)) return undefined
  return `node_role: add url to the variable ${VARIABLE} of every node; here it lists ${granted.join(', ') || 'no URL'}`
}

/** Ends with '/', so that a prefix cannot match part of a name. Undefined for an encoded slash, behind which '..' could hide. */
function folderOf(text: string): string | undefined {
  if (!URL.canParse(text) || /%2f|%5c/i.test(text)) return undefined
  const { origin, pathname } = new URL(text)
  return origin + (pathname.endsWith('/') ? pathname : `${pathname}/`)
}
