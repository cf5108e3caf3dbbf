// Opens an address in the user's browser. It has a secret, so it goes through a file that only the
// user may read: the arguments of a program are for all to see.

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Terminal } from './terminal.ts'

/** Gives the function that takes the file away; undefined where there is no screen. */
export function openBrowser({ env }: Terminal, address: string): (() => void) | undefined {
  if (!env['DISPLAY'] && !env['WAYLAND_DISPLAY']) return undefined
  const folder = mkdtempSync(join(env['XDG_RUNTIME_DIR'] || tmpdir(), 'gridnode-'))
  const path = join(folder, 'open.html')
  const link = address.replaceAll('&', '&amp;')
  const page = `<!doctype html><meta http-equiv="refresh" content="0; url=${link}">\n`
  writeFileSync(path, page, { mode: 0o600, flag: 'wx' })
  const child = spawn('xdg-open', [path], { detached: true, stdio: 'ignore', env: { ...env } })
  // Without that program the user opens the printed address.
  child.on('error', () => {})
  child.unref()
  return () => rmSync(folder, { recursive: true, force: true })
}
