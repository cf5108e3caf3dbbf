// Optional single-key shortcuts. No feature depends on them, and they can be disabled.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { Shown } from './html.ts'
import { isExact, preferenceOf, setPreference } from './preferences.ts'

const setting = 'single keys'
const goMs = 1_500

export const hasShortcuts = (): boolean => preferenceOf(setting) !== 'off'

export function setShortcuts(isOn: boolean): void {
  setPreference(setting, isOn ? '' : 'off')
}

const shortcuts = [
  ['/', 'search, or go to a job, site or page'],
  ['j k', 'next and previous row'],
  ['g j', 'jobs'],
  ['g s', 'sites'],
  ['x', 'toggle exact values'],
  ['?', 'this list'],
] as const

/**
 * @param search handles the `/` key
 * @param redraw renders the page again
 */
export function Keys({ search, redraw }: { search: () => void; redraw: () => void }): Shown {
  const [isOn, setOn] = useState(hasShortcuts)
  const toggleExact = (): void => {
    setPreference('exact', isExact() ? '' : 'on')
    redraw()
  }
  const dialog = useRef<HTMLDialogElement>(null)
  useEffect(() => {
    let prefixEpochMs = 0
    const press = (event: KeyboardEvent): void => {
      const isTyping = (event.target as Element).matches('input, textarea, select, dialog *')
      if (!hasShortcuts() || isTyping || event.ctrlKey || event.metaKey || event.altKey) return
      const isGo = Date.now() - prefixEpochMs < goMs
      prefixEpochMs = event.key === 'g' ? Date.now() : 0
      if (event.key === '?') dialog.current?.showModal()
      else if (event.key === '/') search()
      else if (event.key === 'x') toggleExact()
      else if (isGo && event.key === 'j') location.hash = '#/jobs'
      else if (isGo && event.key === 's') location.hash = '#/sites'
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
          <input type="checkbox" checked={isExact()} onChange={toggleExact} /> exact values
        </label>{' '}
        <button type="button" class="link" onClick={() => dialog.current?.showModal()}>
          keyboard shortcuts
        </button>
      </footer>
      <dialog ref={dialog} aria-label="keyboard shortcuts">
        <dl>
          {shortcuts.map(([key, what]) => (
            <div>
              <dt>
                <kbd>{key}</kbd>
              </dt>
              <dd>{what}</dd>
            </div>
          ))}
        </dl>
        <label>
          <input type="checkbox" checked={isOn} onChange={toggle} /> enable single-key shortcuts
        </label>
        <form method="dialog">
          <button class="plain">Close</button>
        </form>
      </dialog>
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
