// Builds the directory layouts of installed software, and searches them for a script's software.
// In all paths, scripts and results, `~` is the home directory and `/site` is another user's.

import { chmodSync, mkdirSync, realpathSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { localFiles } from '../../../../cli/submit/local-files.ts'
import { findSoftware } from '../../../../cli/submit/software/find-software.ts'
import type { FoundSoftware } from '../../../../cli/submit/software/found-software.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import type { Context } from '../../../harness.ts'
import { writeFiles } from '../data-bench.ts'
import { elfSample } from './elf-sample.ts'

/** Contents that start with `-> ` are the target of a symbolic link. */
export type Layout = Readonly<Record<string, string | Buffer>>

export interface Found extends FoundSoftware {
  /** The sorted paths of the installations. */
  readonly roots: readonly string[]
}

export interface Bench {
  absolute(text: string): string
  add(layout: Layout): void
  find(script: string, env?: Readonly<Record<string, string>>, inherits?: boolean): Found
}

export function softwareBench(ctx: Context, layout: Layout): Bench {
  const root = realpathSync(ctx.tmp())
  const home = join(root, 'home')
  const directory = join(home, 'job')
  const absolute = (text: string): string =>
    text.replaceAll(/(?<![\w.])\/site\b/g, `${root}/site`).replaceAll('~', home)
  const add = (files: Layout): void => {
    for (const [name, given] of Object.entries(files)) {
      const path = absolute(name)
      const content = typeof given === 'string' ? absolute(given) : given
      mkdirSync(dirname(path), { recursive: true })
      if (typeof content === 'string' && content.startsWith('-> ')) {
        symlinkSync(content.slice(3), path)
        continue
      }
      writeFiles('/', { [path]: content })
      if (/\/(bin|condabin|shims)\//.test(path)) chmodSync(path, 0o755)
    }
  }
  mkdirSync(directory, { recursive: true })
  add(layout)
  return {
    absolute,
    add,
    find(text, given = {}, inheritsEnvironment = true) {
      const script = absolute(text)
      const login = { HOME: home, USER: 'ana', PATH: '/usr/bin:/bin' }
      const env = { ...login, ...(JSON.parse(absolute(JSON.stringify(given))) as typeof given) }
      const scan = scanJob({
        script,
        args: [],
        directory,
        env: inheritsEnvironment ? env : login,
        files: localFiles((path) => path.startsWith(directory)),
      })
      // No file has this owner, so only the home directory is the user's.
      const found = findSoftware(scan, { env, directory, inheritsEnvironment, script, uid: -1 })
      const json = JSON.stringify(found).replaceAll(home, '~').replaceAll(root, '')
      const result = JSON.parse(json) as FoundSoftware
      const roots = result.installations.map(({ path }) => path).toSorted()
      return { ...result, paths: result.paths.toSorted(), roots }
    },
  }
}

export function python(prefix: string): Layout {
  return {
    [`${prefix}/bin/python3.11`]: elfSample(),
    [`${prefix}/bin/python`]: '-> python3.11',
    [`${prefix}/bin/pip`]: `#!${prefix}/bin/python\n`,
    [`${prefix}/lib/python3.11/site-packages/README.txt`]: '',
  }
}

export function condaEnvironment(prefix: string): Layout {
  return { ...python(prefix), [`${prefix}/conda-meta/history`]: '' }
}

export function condaBase(prefix: string): Layout {
  return {
    ...condaEnvironment(prefix),
    [`${prefix}/bin/conda`]: `#!${prefix}/bin/python\n`,
    [`${prefix}/condabin/conda`]: `#!${prefix}/bin/python\n`,
    [`${prefix}/bin/activate`]: '',
    [`${prefix}/etc/profile.d/conda.sh`]: `export CONDA_EXE='${prefix}/bin/conda'\n`,
  }
}

export function venv(prefix: string, interpreter: string): Layout {
  return {
    [`${prefix}/pyvenv.cfg`]: `home = ${dirname(interpreter)}\n`,
    [`${prefix}/bin/activate`]: `VIRTUAL_ENV="${prefix}"\n`,
    [`${prefix}/bin/python`]: `-> ${interpreter}`,
    [`${prefix}/bin/pip`]: `#!${prefix}/bin/python\n`,
    [`${prefix}/lib/python3.11/site-packages/README.txt`]: '',
  }
}
