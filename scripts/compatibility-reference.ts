// SPDX-License-Identifier: Apache-2.0
// Renders the compatibility table as a page of the manual.
import { FLOOR_RELEASE, releaseOf, VERSION_FLOOR } from '#base/compatibility/releases'
import { type Change, FEATURES, RELEASES } from '#base/compatibility/table'

export const COMPATIBILITY_PAGE = 'docs/reference/compatibility.md'

const table = (headings: readonly string[], rows: readonly (readonly (string | number)[])[]): string =>
  [headings, headings.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')

const features = Object.values<Change>(FEATURES).map(({ since, text }) => [text, releaseOf(since).name])

export const renderCompatibilityReference = (): string => `# Compatibility between releases

<!-- Generated from src/base/compatibility/table.ts by "npm run config". Do not edit. -->

These releases can share a cluster during an [upgrade](../operate/upgrading.md). The data, backups and archives of all earlier ones open too.

${table(
  ['Release', 'Cluster version', 'Data format'],
  RELEASES.filter(({ version }) => version >= VERSION_FLOOR).map(({ name, version, format }) => [name, version, format]),
)}

## Features that wait for finalizing

A feature that ${FLOOR_RELEASE.name} could not read is off until the cluster version is that of its release.

${features.length === 0 ? 'This release has none.' : table(['Feature', 'Release'], features)}
`
