// SPDX-License-Identifier: Apache-2.0
// Entry point of /api/docs, the admin API reference rendered from the OpenAPI document.
import { render } from 'preact'
import { ApiDocs } from './docs/api-docs-page.tsx'

const root = document.getElementById('root')
if (root !== null) render(<ApiDocs />, root)
