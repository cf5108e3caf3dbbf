// Fills Node's compile cache with the test files and all that they import. Otherwise each process
// of a first run would start the TypeScript parser, and the long ones would parse the same modules,
// because Node writes the cache only at exit.

import { spawnSync } from 'node:child_process'
import { pathToFileURL } from 'node:url'

const timeout = 300_000

/**
 * Runs none of the files: Node compiles all imports before it evaluates the first, which exits.
 * Errors are ignored here, because the process of the faulty file reports them.
 */
export function fillCompileCache(paths: readonly string[], cache: string): void {
  const urls = ['data:text/javascript,process.exit()', ...paths.map((path) => pathToFileURL(path))]
  spawnSync(process.execPath, ['--input-type=module'], {
    input: urls.map((url) => `import ${JSON.stringify(url)}\n`).join(''),
    env: { ...process.env, NODE_COMPILE_CACHE: cache },
    stdio: ['pipe', 'ignore', 'ignore'],
    timeout,
  })
}
