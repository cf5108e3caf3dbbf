// Tests with the real Lmod and Environment Modules that no file of a user is evaluated.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { untrustedModule } from '../../../../cli/submit/software/home-setup/untrusted-modules.ts'
import { localMachine, parseConfig } from '../../../../node/config/config.ts'
import { configText } from '../../../../node/config/text.ts'
import { findLicensedPaths } from '../../../../node/home/software/licensed-paths.ts'
import { checkLicensedModules } from '../../../../node/monitoring/names/licensed-modules.ts'
import {
  checkCommand,
  printUnguarded,
  runGuarded,
} from '../../../../node/packing/module-guard/guarded-shell.ts'
import { modulePackages } from '../../../campus/software.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { createTree, profileOf, shell, tcl } from './software-rig.ts'

const t = suite("the guard against users' modulefiles")
/** Every system has these accounts. `bin` is also the name of its private group. */
const [bob, installer] = ['daemon', 'bin']
const lua = (name: string): string => `os.execute("echo ${name} >>@/../evaluated")\n`
const inTcl = (name: string): string => tcl(`exec echo ${name} >>@/../evaluated`)

function openTree(ctx: Context, files: Record<string, string>, setup: string) {
  if (process.getuid!() !== 0) ctx.skip('needs root, to give files to other accounts')
  const apps = createTree(ctx, files)
  shell(apps, setup)
  const marks = `${apps}/../evaluated`
  return {
    apps,
    evaluated: () =>
      existsSync(marks) ? [...new Set(readFileSync(marks, 'utf8').match(/.+/g))].sort() : [],
    async run(script: string, maintainers: readonly string[] = []) {
      const env = { PATH: '/usr/bin:/bin', HOME: '/dev/null/home' }
      const ran = await runGuarded(script, { maintainers, env, cwd: apps, timeoutMs: 120_000 })
      const short = (path: string): string => path.replace(`${apps}/`, '')
      const lines = ran.refused.map(
        (one) => `${short(one.file)} ${short(one.part)} ${one.writer ?? '-'}`,
      )
      return { ...ran, lines }
    },
  }
}

t(
  '[TRUST-1] a file is trusted only if no other account can change it or the way to it',
  async (ctx) => {
    const names = 'root/1 own/1 above/in/1 group/1 all/1 sticky/1 sticky/2 private/1 file/1'.split(
      ' ',
    )
    const tree = openTree(
      ctx,
      Object.fromEntries(names.map((name) => [name, ''])),
      `chown ${bob} own/1 above sticky/2; chgrp users group; chmod 775 group root; chmod 777 all
    chmod 1777 sticky; chown -R ${installer}: private; chmod -R g+w private; chmod 646 file/1
    ln -s root/1 good; ln -s $PWD/own/1 to; ln -s ../root above/link; ln -s above/link through
    ln -s ../root/1 sticky/link; chown -h ${bob} sticky/link`,
    )
    const command = checkCommand([...names, 'good', 'to', 'through/1', 'sticky/link', 'absent'])
    const always = [`own/1 own/1 ${bob}`, `above/in/1 above ${bob}`]
    const links = [`to own/1 ${bob}`, `through/1 above ${bob}`, `sticky/link sticky/link ${bob}`]
    const open = ['all/1 all -', `sticky/2 sticky/2 ${bob}`]
    assert.equal((await tree.run(command)).lines, [
      ...always,
      'group/1 group @users',
      ...open,
      `private/1 private ${installer}`,
      'file/1 file/1 -',
      ...links,
    ])
    assert.equal((await tree.run(command, [installer, '@users'])).lines, [
      ...always,
      ...open,
      'file/1 file/1 -',
      ...links,
    ])
    assert.equal(
      (await tree.run(checkCommand(['own/1']), [`@${bob}`])).code,
      0,
      'a member of a group',
    )
    assert.equal((await tree.run(`LMOD_CMD=own/1 ${checkCommand(['above/in/1'])}`)).code, 0)
    assert.equal((await tree.run(checkCommand(['absent']))).code, 1)
  },
)

t(
  "[TRUST-1] an ACL that grants write access is refused, although the group is root's",
  async (ctx) => {
    // The entries are the owner, the user with ID 1, the group, the mask and the others.
    const acl =
      '02000000 01000700ffffffff 0200070001000000 04000500ffffffff 10000700ffffffff 20000500ffffffff'
    const tree = openTree(
      ctx,
      { 'mf/1': '' },
      `python3 -c 'import os; os.setxattr("mf", "system.posix_acl_access", bytes.fromhex("${acl}"))'`,
    )
    const hasTool = existsSync('/usr/bin/getfacl')
    const user = shell('/', 'id -nu 1').trim()
    assert.equal((await tree.run(checkCommand(['mf/1']))).lines, [
      `mf/1 mf ${hasTool ? user : '-'}`,
    ])
    assert.equal((await tree.run(checkCommand(['mf/1']), [user])).code, hasTool ? 0 : 1)
  },
)

t('[TRUST-1] an owner or a group without a name is no maintainer', async (ctx) => {
  const tree = openTree(ctx, { a: '', b: '' }, 'chown 4242 a; chgrp 4242 b; chmod 664 b')
  const command = checkCommand(['a', 'b'])
  assert.equal((await tree.run(command)).lines, ['a a 4242', 'b b @4242'])
  assert.equal((await tree.run(command, ['4242', '@4242'])).code, 0)
})

t("[TRUST-2] Lua and Tcl load no user's library", async (ctx) => {
  const tree = openTree(
    ctx,
    {
      'lib/a.lua': lua('require'),
      'lib/pkgIndex.tcl': 'exec echo index >>@/../evaluated',
      'lib/tclIndex': '# Tcl autoload index file, version 2.0\nexec echo auto >>@/../evaluated',
      'lib/m-1.tm': 'exec echo tm >>@/../evaluated',
      ...Object.fromEntries(['b', 'c', 'd', 'e'].map((name) => [`lib/${name}.so`, ''])),
      'use.lua': `for _, name in ipairs({"a", "b", "c.part"}) do pcall(require, name) end
        package.loadlib("@/lib/d.so", "*")`,
      'use.tcl': `lappend auto_path @/lib; tcl::tm::path add @/lib
        foreach one {{package require m} {package require p} absent {load -lazy lib/e.so}} {catch $one}`,
    },
    `chown -R ${bob} lib`,
  )
  const script = `LUA_PATH="$PWD/lib/?.lua" LUA_CPATH="$PWD/lib/?.so" lua use.lua; tclsh use.tcl`
  const { lines } = await tree.run(script)
  assert.equal(
    lines.map((line) => /\/(\S+)/.exec(line)![1]!).toSorted(),
    'a.lua b.so c.so d.so e.so m-1.tm pkgIndex.tcl tclIndex'.split(' '),
  )
  assert.equal(tree.evaluated(), [])
  await tree.run(script, [bob])
  assert.equal(tree.evaluated(), ['auto', 'index', 'require', 'tm'])
})

t(
  "[TRUST-3] the daemon's survey and Lmod's spider skip the collection behind a gateway",
  async (ctx) => {
    const tree = openTree(
      ctx,
      {
        'mf/biology/1.lua': 'if mode() ~= "spider" then prepend_path("MODULEPATH", "@/bio") end',
        'mf/open/1.lua': 'prepend_path("MODULEPATH", "@/bio")\nprepend_path("MODULEPATH", "@/gcc")',
        'gcc/fftw/3.lua': lua('fftw'),
        'bio/suite/1.lua': `${lua('suite')}prepend_path("MODULEPATH", "@/more")`,
        'bio/old/1': inTcl('old'),
        'bio/old/.version': inTcl('version'),
        'bio/.modulerc.lua': lua('rc'),
        'cache/spiderT.lua': lua('cache'),
        'lmodrc.lua': 'scDescriptT = {{dir = "@/cache", timestamp = "@/stamp"}}',
        stamp: '',
      },
      `chown -R ${bob} bio cache; touch -d yesterday stamp`,
    )
    const { apps } = tree
    const profile = profileOf(ctx, true, `${apps}/mf`)
    await findLicensedPaths({ exported: [apps], licensed: ['vasp'], profile })
    assert.equal(tree.evaluated(), [])
    const spider = `. ${profile}; export LMOD_RC=${apps}/lmodrc.lua; module avail
    ${modulePackages}/lmod/usr/share/lmod/lmod/libexec/spider -o spider-json $MODULEPATH`
    assert.match((await tree.run(spider)).stdout, /"fftw":/)
    assert.equal(tree.evaluated(), ['fftw'])
    await tree.run(spider, [bob])
    assert.equal(tree.evaluated(), ['cache', 'fftw', 'old', 'rc', 'suite', 'version'])
  },
)

for (const system of [
  'Lmod',
  'Lmod with its Tcl library',
  'Environment Modules',
  'Environment Modules with its library',
]) {
  t(
    `[TRUST-2] [TRUST-5] ${system}: only the commands that need a user's file fail`,
    async (ctx) => {
      const isLmod = system.startsWith('Lmod')
      const tree = openTree(
        ctx,
        {
          'mf/biology/1': tcl('prepend-path MODULEPATH @/bio'),
          'mf/nested/1': tcl(
            'setenv TCL_LIBRARY /none',
            'setenv LUA_INIT --',
            'module load includes',
          ),
          'mf/includes/1': tcl('source @/bio/common.tcl'),
          'mf/tcl/8': tcl(
            'setenv TCL_LIBRARY /opt/tcl',
            'setenv LD_LIBRARY_PATH /opt/lib',
            'setenv LUA_INIT --',
          ),
          'mf/gcc/1': tcl('setenv GCC 1'),
          'bio/common.tcl': 'exec echo included >>@/../evaluated',
          'bio/aligner/1': inTcl('aligner'),
          'login/.modulerc': inTcl('rc'),
          'login/other/1': inTcl('other'),
          'login/other/.version': inTcl('version'),
          ...(isLmod && {
            'bio/viewer/1.lua': lua('viewer'),
            'bio/SitePackage.lua': lua('package'),
          }),
        },
        `chown -R ${bob} bio login`,
      )
      const { apps } = tree
      const profile = profileOf(ctx, isLmod, `${apps}/mf:${apps}/login`)
      if (system.includes('library')) withLibrary(ctx, profile, isLmod)
      const outcome = async (names: readonly string[], before = '') => {
        const loads = names.map((name) => `module load ${name}`).join('\n')
        const { stdout, refused } = await tree.run(
          `. ${profile}\n${before}\n${loads}\n${printUnguarded}`,
        )
        const env = Object.fromEntries(
          stdout.split('\0').map((one) => one.split('=', 2) as [string, string]),
        )
        const login = { loaded: [], directories: [], env }
        const steps = { loaded: [], commands: names.map((name) => ['load', name] as const) }
        const obstacle = untrustedModule({ hasModules: true, login, states: [], refused }, steps)
        return { env, needs: /need \S+\/apps\/(\S+),/.exec(obstacle?.text ?? '')?.[1] }
      }
      const { env, needs } = await outcome(['tcl', 'gcc'])
      assert.equal(
        [
          needs,
          env['GCC'],
          env['TCL_LIBRARY'],
          Object.keys(env).filter((name) => /GUARD|_CACHE/.test(name)),
        ],
        [undefined, '1', '/opt/tcl', []],
      )
      assert.equal((await outcome(['tcl', 'biology', 'aligner'])).needs, 'bio/aligner/1')
      assert.equal((await outcome(['unknown'])).needs, undefined)
      assert.equal((await outcome(['nested'])).needs, 'bio/common.tcl')
      assert.equal((await outcome(['other'])).needs, `login/other/${isLmod ? '.version' : '1'}`)
      if (isLmod) {
        assert.equal((await outcome(['tcl', 'biology', 'viewer'])).needs, 'bio/viewer/1.lua')
        assert.equal(
          (await outcome(['biology'], `export LMOD_PACKAGE_PATH=${apps}/bio`)).needs,
          'bio/SitePackage.lua',
        )
      } else await tree.run(`. ${profile}; module load biology; module avail; module whatis`)
      assert.equal(tree.evaluated(), [])
      await tree.run(`. ${profile}; module load biology; module load aligner includes`, [bob])
      assert.equal(
        tree.evaluated().filter((one) => !/version|rc/.test(one)),
        ['aligner', 'included'],
      )
    },
  )
}

/** The packages are not installed, so they do not find their libraries. */
function withLibrary(ctx: Context, profile: string, isLmod: boolean): void {
  const text = readFileSync(profile, 'utf8')
  if (isLmod) return writeFileSync(profile, text.replace('INTERP=no', 'INTERP=yes'))
  const [copy, directory] = [`${ctx.tmp()}/modulecmd.tcl`, `${modulePackages}/environment-modules`]
  shell(
    '/',
    `sed -E 's|/usr/lib/[a-z0-9_]+-linux-gnu|${directory}&|' ${directory}/usr/lib/*/modulecmd.tcl >${copy}
    tclsh ${copy} bash -D list 2>&1 | grep 'Load Tcl extension'`,
  )
  writeFileSync(profile, text.replace(/tclsh \S+/, `tclsh ${copy}`))
}

t(
  "[TRUST-4] a site whose modules belong to an installer's account learns what to set",
  async (ctx) => {
    const { apps } = openTree(
      ctx,
      {
        'v6/bin/run': '',
        'mf/vasp/6.lua': 'prepend_path("PATH", (myFileName():gsub("mf/.*", "v6/bin")))',
      },
      `chown -R ${installer}: .; chmod -R g+w .`,
    )
    const profile = profileOf(ctx, true, `${apps}/mf`)
    const check = async (more: Record<string, string>): Promise<string[]> => {
      const set = {
        'data.export_software': `["${apps}"]`,
        'data.licensed_modules': '["vasp"]',
        ...more,
      }
      const text = configText({ site: 'a', listen: [], scheduler: 'embedded', set }, localMachine())
      const found = await checkLicensedModules(parseConfig(text, '', localMachine()), profile)
      return found.map((one) => `${one.verdict} ${one.text}`)
    }
    const advice = `${installer} can change ${apps}, .* add "${installer}" to data.module_maintainers`
    assert.match(
      (await check({})).join(),
      new RegExp(`^missing ${advice}; otherwise set that key to \\[]$`),
    )
    assert.match(
      (await check({ 'data.module_maintainers': '[]' })).join(),
      new RegExp(`^pending ${advice}$`),
    )
    assert.equal(await check({ 'data.module_maintainers': `["${installer}"]` }), [])

    const request = { exported: [apps], licensed: ['vasp'], profile }
    assert.match(await findLicensedPaths(request).then(() => '', String), new RegExp(advice))
    assert.equal((await findLicensedPaths({ ...request, maintainers: [installer] })).paths, [
      `${apps}/v6`,
    ])
  },
)
