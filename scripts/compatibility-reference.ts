// SPDX-License-Identifier: Apache-2.0
// Renders the compatibility table as a page of the manual.
import { LISTED_BEHAVIOURS, listingOf } from '#base/compatibility/listed-behaviours'
import { releaseOf } from '#base/compatibility/releases'
import { type Change, CORRECTIONS, FEATURES, type ListedChange, RELEASES } from '#base/compatibility/table'

export const COMPATIBILITY_PAGE = 'docs/reference/compatibility.md'

const table = (headings: readonly string[], rows: readonly (readonly (string | number)[])[]): string =>
  [headings, headings.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')

const changeTable = (headings: readonly string[], changes: Readonly<Record<string, Change>>): string =>
  table(
    headings,
    Object.values(changes).map(({ since, text }) => [text, releaseOf(since).name]),
  )

const BY_COMMAND = { installation: 'By command, for the whole installation', objects: 'By command, for each object' }

const behaviourRow = ({ name, text, current, adoption, since }: ListedChange): readonly string[] => [
  `\`${name}\``,
  text,
  current,
  typeof adoption === 'string' ? BY_COMMAND[adoption] : adoption.step,
  releaseOf(since).name,
]

export const renderCompatibilityReference = (): string => `# Compatibility between releases

<!-- Generated from src/base/compatibility/table.ts by "npm run config". Do not edit. -->

These releases can [upgrade node by node](../operate/upgrading.md) to the last of them.

${table(
  ['Release', 'Cluster version', 'Data format'],
  RELEASES.map(({ name, version, format }) => [name, version, format]),
)}

## Features that wait for finalizing

A feature is off until the cluster version is that of its release.

${changeTable(['Feature', 'Release'], FEATURES)}

## Corrections that a rollback undoes

These apply as soon as a node runs their release. \`robustmq ctl cluster upgrade-status\` lists the data that depends on them.

${changeTable(['Correction', 'Release'], CORRECTIONS)}

## Former behaviours

An installation keeps a behaviour if it was created before the release that changed it, and so do its tenants, connectors and users from that time. \`robustmq ctl cluster defaults\` lists those that still apply, and [adopts the current defaults](../operate/upgrading.md#opting-in).

${table(['Name', 'What is kept', 'Current default', 'To adopt it', 'Changed in'], LISTED_BEHAVIOURS.map(listingOf).map(behaviourRow))}
`
