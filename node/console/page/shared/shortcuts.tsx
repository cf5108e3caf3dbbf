// Optional single-key shortcuts. No feature depends on them, and they can be disabled.

import { useEffect, useState } from 'preact/hooks'
import { Dialog } from './controls.tsx'
import type { Rendered } from './html.ts'
import { isExact, preferenceOf, setPreference } from './preferences.ts'
import { currentSession } from './session.ts'

const setting = 'single keys'
const goMs = 1_500

export const hasShortcuts = (): boolean => preferenceOf(setting) !== 'off'

export function setShortcuts(isOn: boolean): void {
  setPreference(setting, isOn ? '' : 'off')
}

/** The pages that `g` and a second key open: key, path and title. */
const destinations = [
  ['o', 'overview', 'Overview'],
  ['j', 'jobs', 'Jobs'],
  ['n', 'submit', 'Submit job'],
  ['s', 'sites', 'Sites'],
  ['u', 'money', 'Usage'],
  ['b', 'accounts', 'Billing'],
  ['a', 'verify', 'Verify the ledgers'],
] as const

function availableDestinations(): readonly (typeof destinations)[number][] {
  const { isAdmin, isAuditor } = currentSession() ?? {}
  const keys = isAdmin ? 'ojnsuba' : isAuditor ? 'sba' : 'ojnsua'
  return destinations.filter(([key]) => keys.includes(key))
}

export function ShortcutList(): Rendered {
  const shortcuts = [
    ['/', 'Search, or go to a job, site or page'],
    ['j k', 'Next and previous row'],
    ...availableDestinations().map(([key, , title]) => [`g ${key}`, title]),
    ['x', 'Toggle exact values'],
    ['?', 'List the shortcuts'],
  ]
  return (
    <dl class="details shortcuts">
      {shortcuts.map(([key, what]) => (
        <div>
          <dt>
            <kbd>{key}</kbd>
          </dt>
          <dd>{what}</dd>
        </div>
      ))}
    </dl>
  )
}

/**
 * @param search handles the `/` key
 * @param redraw renders the page again
 */
export function Keys({ search, redraw }: { search: () => void; redraw: () => void }): Rendered {
  const [isOn, setOn] = useState(hasShortcuts)
  const toggleExact = (): void => {
    setPreference('exact', isExact() ? '' : 'on')
    redraw()
  }
  const [isOpen, setOpen] = useState(false)
  useEffect(() => {
    let prefixEpochMs = 0
    const press = (event: KeyboardEvent): void => {
      const isTyping = (event.target as Element).matches('input, textarea, select, dialog *')
      if (!hasShortcuts() || isTyping || event.ctrlKey || event.metaKey || event.altKey) return
      const isGo = Date.now() - prefixEpochMs < goMs
      prefixEpochMs = event.key === 'g' ? Date.now() : 0
      const to = isGo && availableDestinations().find(([key]) => key === event.key)
      if (event.key === '?') setOpen(true)
      else if (event.key === '/') search()
      else if (event.key === 'x') toggleExact()
      else if (to) location.hash = `#/${to[1]}`
      else if (event.key === 'j' || event.key === 'k') step(event.key === 'j' ? 1 : -1)
      else return
      event.preventDefault()
    }
    addEventListener('keydown', press)
    return () => removeEventListener('keydown', press)
  }, [])
  const toggle = (event: Event): void => {
    const { checked } = event.target as HTMLInputElement
    setShortcuts(checked)
    setOn(checked)
  }
  return (
    <>
      <footer>
        <label>
          <input type="checkbox" checked={isExact()} onChange={toggleExact} /> Exact values
        </label>{' '}
        <button type="button" class="link" onClick={() => setOpen(true)}>
          Keyboard shortcuts
        </button>
      </footer>
      {isOpen && (
        <Dialog title="Keyboard shortcuts" onClose={() => setOpen(false)}>
          <ShortcutList />
          <label>
            <input type="checkbox" checked={isOn} onChange={toggle} /> Enable single-key shortcuts
          </label>
        </Dialog>
      )}
    </>
  )
}

/** Moves the focus to the first link or button of the next or previous row. */
function step(by: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>('tbody tr')]
  const at = rows.findIndex((row) => row.contains(document.activeElement))
  const row = rows[at < 0 ? 0 : at + by]
  row?.querySelector<HTMLElement>('a, button')?.focus()
}
