// SPDX-License-Identifier: Apache-2.0
// Entry point of the management console, served at '/'.
import { render } from 'preact'
import { App } from './page/app.tsx'

const root = document.getElementById('root')
if (root !== null) render(<App />, root)
