// SPDX-License-Identifier: Apache-2.0
// Reads the Kubernetes objects of the repository.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import { parseAllDocuments } from 'yaml'

export const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))

export type Manifest = { readonly apiVersion: string; readonly kind: string }

export const manifestsIn = (directory: string): readonly Manifest[] =>
  readdirSync(join(ROOT, directory))
    .filter((name) => name.endsWith('.yaml') && name !== 'kustomization.yaml')
    .flatMap((name) => parseAllDocuments(readFileSync(join(ROOT, directory, name), 'utf8')).map((document) => document.toJS() as Manifest))

/** Includes Deployments, whose selector, replicas and pod template have the same shape. */
export const workloadsOf = (manifests: readonly Manifest[]): readonly StatefulSet[] =>
  manifests.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment') as readonly StatefulSet[]
