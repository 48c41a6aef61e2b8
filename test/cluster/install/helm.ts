// SPDX-License-Identifier: Apache-2.0
// Renders the Helm chart.
import { execFileSync, spawnSync } from 'node:child_process'
import { parseAllDocuments } from 'yaml'
import { type Manifest, ROOT } from '../../unit/deploy/manifests.ts'

export const CHART = 'deploy/helm/robustmq'

export const withoutHelm: string | false = spawnSync('helm', ['version']).status === 0 ? false : 'there is no helm command here'

/** Throws with Helm's message. */
export const helm = (...words: readonly string[]): string => execFileSync('helm', words, { cwd: ROOT, encoding: 'utf8', stdio: 'pipe' })

/** `values` are those of `--set`. */
export function render(
  values: readonly string[],
  { release = 'robustmq', kubernetes = '1.30.0', chart = CHART } = {},
): readonly Manifest[] {
  const options = ['--namespace=messaging', `--kube-version=${kubernetes}`, ...values.map((value) => `--set=${value}`)]
  return parseAllDocuments(helm('template', release, chart, ...options)).map((document) => document.toJS() as Manifest)
}
