// SPDX-License-Identifier: Apache-2.0

export { connectorChanges } from './admin/connector-changes.ts'
export { connectorReaders } from './admin/connector-readers.ts'
export { ConnectorService } from './admin/connector-service.ts'
export { connectorTypeRoutes } from './admin/connector-types-admin.ts'
export { connectorRoutes } from './admin/connectors-admin.ts'
export { LinkService } from './admin/link-service.ts'
export { linkRoutes } from './admin/links-admin.ts'
export { checkTable } from './definition/check-table.ts'
export { fileConnectors } from './definition/definition.ts'
export { Sites } from './hub/sites.ts'
export { type ConnectorHost, Connectors } from './run/connectors.ts'
export { rewindProgress } from './run/progress-store.ts'
