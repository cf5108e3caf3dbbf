// Creates a config outside a data directory, as configuration management does.

import { mkdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from '../../harness.ts'

export const minimalConfig =
  '[site]\nname = "b.example"\n[network]\nlisten = ["/ip4/127.0.0.1/tcp/0"]\n'

export function deployConfig(
  ctx: Context,
  fragments: Readonly<Record<string, string>> = {},
): { readonly main: string; readonly include: string } {
  const parent = realpathSync(ctx.tmp())
  const [main, include] = [join(parent, 'gridnode.toml'), join(parent, 'gridnode.d')]
  writeFileSync(main, minimalConfig, { mode: 0o644 })
  mkdirSync(include, { mode: 0o755 })
  for (const [name, text] of Object.entries(fragments)) {
    writeFileSync(join(include, name), text, { mode: 0o644 })
  }
  return { main, include }
}
