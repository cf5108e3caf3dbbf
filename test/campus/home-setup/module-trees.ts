// Installs the modules of a home with Lmod and of a host with Environment Modules.

import type { CampusSite } from '../campus.ts'

export const licensedText = 'only-for-the-licensee'
/** Lists the accounts that have evaluated a modulefile of a user. */
export const evaluationLog = '/var/log/who-evaluated'

/** Modules of both sites that only set a variable. */
export const manyModules = Array.from({ length: 200 }, (_, at) => `library-with-a-long-name${at}/1`)

export async function installAtHome(site: CampusSite): Promise<void> {
  install(site, '/apps', 'nwchem/2021.1 nwchem/2022.5 nwchem/2024 lmp/1.0 siesta', '2022.5')
  await installExported(site)
}

export function installAtHost(site: CampusSite): void {
  const names = 'nwchem/2021.1 nwchem/2022.5 nwchem/2022.6 nwchem/2024 lmp/2.0 siesta orca/5'
  install(site, '/spack', names, '2021.1')
  const root = site.user('root')
  root.write('/apps/gmx/2024/bin/gmx', '#!/bin/sh\necho of the host\n')
  root.write('/spack/modulefiles/gmx/2022.5', '#%Module\nprepend-path PATH /apps/gmx/2024/bin\n')
}

/** Each module provides a program of its name, which prints the module's full name. */
function install(site: CampusSite, top: string, names: string, nwchemDefault: string): void {
  const root = site.user('root')
  for (const name of names.split(' ')) {
    root.write(`${top}/${name}/bin/${name.split('/')[0]}`, `#!/bin/sh\necho ${name}\n`)
    root.write(`${top}/modulefiles/${name}`, `#%Module\nprepend-path PATH ${top}/${name}/bin\n`)
  }
  for (const [at, name] of manyModules.entries())
    root.write(`${top}/modulefiles/${name}`, `#%Module\nappend-path LIBRARIES ${at}\n`)
  root.write(
    `${top}/modulefiles/nwchem/.version`,
    `#%Module\nset ModulesVersion ${nwchemDefault}\n`,
  )
}

async function installExported(site: CampusSite): Promise<void> {
  const root = site.user('root')
  const add = (name: string, { more = '', tree = 'modulefiles', top = `/apps/${name}` } = {}) => {
    root.write(`${top}/bin/${name.split('/')[0]}`, `#!/bin/sh\necho ${top}\n`)
    root.write(`/apps/${tree}/${name}.lua`, `prepend_path("PATH", "${top}/bin")\n${more}\n`)
  }
  for (const name of ['gmx/2021.1', 'gmx/2022.5', 'gmx/2024', 'hostname/9', 'late/1']) add(name)
  for (const version of ['11', '12']) {
    const tree = `compiler/${version}`
    add(`cc/${version}`, { more: `prepend_path("MODULEPATH", "/apps/${tree}")` })
    add('solver/1', {
      tree,
      top: `/apps/cc-${version}-builds/solver/1`,
      more: 'setenv("BASE", "/apps"); setenv("XDG_DATA_DIRS", "/usr/share")',
    })
  }
  add('gaussian/16', { top: '/apps/g16', more: `-- ${licensedText}` })
  add('edition/1', { more: 'if userInGroup("gridnode") then setenv("EDITION", "full") end' })
  add('picky/1', {
    more: 'if os.getenv("GRIDNODE_SITE") == "south.example" then LmodError("no") end',
  })
  add('viewer/1', { more: 'depends_on("gaussian")' })
  add('extra/1', { top: '/opt/extra/1' })
  // A community's collection, behind a gateway module as in Lmod's manual, and an installer's module.
  const mark = `os.execute("id -un >>${evaluationLog}")\n`
  root.write(
    '/apps/modulefiles/biology/1.lua',
    'if mode() ~= "spider" then prepend_path("MODULEPATH", "/proj/bio/modulefiles") end\n',
  )
  root.write(
    '/apps/modulefiles/community/1.lua',
    'prepend_path("MODULEPATH", "/proj/bio/modulefiles")\n',
  )
  root.write(
    '/proj/bio/modulefiles/suite/1.lua',
    `${mark}prepend_path("MODULEPATH", "/proj/bio/more")\n`,
  )
  root.write(
    '/proj/bio/modulefiles/aligner/1.lua',
    `${mark}prepend_path("PATH", "/proj/bio/bin")\n`,
  )
  root.write(evaluationLog, '')
  add('installed/1')
  await root.run(`chmod 666 ${evaluationLog}; chown -R daemon /proj/bio`)
  for (const name of ['linked/1', 'plugin/1', 'mpi/4']) add(name)
  await root.run(`set -e; cd /apps; ln -s 2022.5.lua modulefiles/gmx/default
    build() {
      mkdir -p $1/lib; echo "char *text = \\"$3\\";" | cc -shared -xc -o $1/lib/lib$2.so -
      echo 'extern char *text; int puts(); int main() { puts(text); }' |
        cc -xc -o $2/*/bin/$2 - -L$1/lib -l$2 -Wl,-rpath,$1/lib
    }
    build /apps/zlib-1.3-k3vq7xw linked from-library
    build /apps/g16 plugin ${licensedText}
    build /apps/mpi/4 mpi rank`)
}
