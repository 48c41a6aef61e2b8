// SPDX-License-Identifier: Apache-2.0
// Writes the manifests in deploy/kubernetes from the Helm chart; with --check, fails if they are not current. Needs `helm`.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const DEPLOY = fileURLToPath(new URL('../../deploy/', import.meta.url))
const BIOME = fileURLToPath(import.meta.resolve('@biomejs/biome/bin/biome'))
const HEADER = '# Generated from deploy/helm/robustmq by "npm run kubernetes".\n'

/** The file, its template, and the values that differ from the defaults. */
const MANIFESTS = [
  ['nodes.yaml', 'voters.yaml', 'layout=combined'],
  ['services.yaml', 'services.yaml', 'layout=combined'],
  ['brokers.yaml', 'brokers.yaml', 'brokers.replicas=2'],
  ['split/meta.yaml', 'voters.yaml', 'layout=split'],
  ['split/engines.yaml', 'engines.yaml', 'layout=split'],
  ['split/brokers.yaml', 'brokers.yaml', 'layout=split'],
  ['split/services.yaml', 'services.yaml', 'layout=split'],
  ['policy/updates.yaml', 'update-policy.yaml', 'layout=split'],
] as const

/** The plain manifests work in any namespace, so their policy selects by label. A Helm release has a policy of its own. */
const POLICY_SELECTOR = `    objectSelector:
      matchLabels:
        app.kubernetes.io/name: robustmq
      matchExpressions:
        - { key: app.kubernetes.io/managed-by, operator: NotIn, values: [Helm] }
`

function render(template: string, values: string): string {
  const words = ['template', 'robustmq', `${DEPLOY}helm/robustmq`, '--kube-version=1.30.0', '--namespace=default', `--set=${values}`]
  const output = execFileSync('helm', [...words, `--show-only=templates/${template}`], { encoding: 'utf8' })
    .replaceAll('  namespace: "default"\n', '')
    .replaceAll('robustmq.default.updates', 'robustmq-updates')
    .replace(/ {4}namespaceSelector:\n( {6}.*\n)+/, POLICY_SELECTOR)
  // Helm versions differ in the blank lines between documents.
  const lines = output.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('# Source: '))
  return `${HEADER}${lines.slice(1).join('\n')}\n`
}

/** Helm's `toYaml` indents lists differently from what the lint requires. */
const format = (path: string, input: string): string =>
  execFileSync(process.execPath, [BIOME, 'format', `--stdin-file-path=${path}`], { input, cwd: DEPLOY, encoding: 'utf8' })

for (const [file, template, values] of MANIFESTS) {
  const path = `${DEPLOY}kubernetes/${file}`
  const text = format(path, render(template, values))
  if (!process.argv.includes('--check')) writeFileSync(path, text)
  else if (readFileSync(path, 'utf8') !== text) {
    console.error(`deploy/kubernetes/${file} differs from the chart: run npm run kubernetes`)
    process.exitCode = 1
  }
}
