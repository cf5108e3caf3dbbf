// Reads test files, the test modules that they import, and the directives in their opening comments:
//
//   // group: NAME           the files of a group run in one process, in the order of their paths
//   // time limit: 60 s      when the file is killed as hung

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export interface TestFile {
  readonly path: string
  readonly group: string | undefined
  readonly limitSeconds: number | undefined
  /** Whether the file changes state that other files in its process would see. */
  readonly changesProcess: boolean
}

const processChange =
  /process\.env(\[.+?\]|\.\w+) (\?\?)?= |(delete |assign\()process\.env|process\.(chdir|umask|sete?[ug]id)\b/

export function testFileOf(path: string, text: string): TestFile {
  const head = /^(\/\/.*\n)*/.exec(text)![0]
  const limit = /^\/\/ time limit: (\d+) s$/m.exec(head)?.[1]
  return {
    path,
    group: /^\/\/ group: (.+)$/m.exec(head)?.[1],
    limitSeconds: limit === undefined ? undefined : Number(limit),
    changesProcess: processChange.test(text.slice(head.length)),
  }
}

/** Returns the text of `paths` and of all test modules that they load, by path. */
export function withImports(root: string, paths: readonly string[]): Map<string, string> {
  const [modules, texts] = [new Set(paths), new Map<string, string>()]
  for (const path of modules) {
    if (!path.startsWith('test/') || !existsSync(join(root, path))) continue
    const text = readFileSync(join(root, path), 'utf8').replaceAll(/^import type [^']*'.*/gm, '')
    texts.set(path, text)
    for (const [, target] of text.matchAll(/(?:from |import[ (])'(\.[^']+)'/g)) {
      modules.add(join(dirname(path), target!))
    }
  }
  return texts
}
