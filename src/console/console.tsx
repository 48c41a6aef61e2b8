// SPDX-License-Identifier: Apache-2.0
// Entry point of the management console, served at '/'.
import { render } from 'preact'
import { StalenessTracker } from './api/staleness.tsx'
import { revealInvisibleCharacters } from './component/visible-text.tsx'
import { App } from './page/app.tsx'

revealInvisibleCharacters()
const root = document.getElementById('root')
if (root !== null)
  render(
    <StalenessTracker>
      <App />
    </StalenessTracker>,
    root,
  )
