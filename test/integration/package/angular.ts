// An application of Angular, in the form that `ng new` gives it. It follows the guide: one of its
// lines shows a shared value, another one copies the worker's files.
import { join } from 'node:path'
import { ofGuide } from './guide.ts'
import { type Setup, write } from './setup.ts'
import { serveFolder } from './static-server.ts'

const FILES = (): Readonly<Record<string, string>> => ({
  'angular.json': `{
  "version": 1,
  "projects": {
    "app": {
      "projectType": "application",
      "root": "",
      "architect": {
        "build": {
          "builder": "@angular/build:application",
          "options": {
            "outputPath": "dist",
            "index": "src/index.html",
            "browser": "src/main.ts",
            "tsConfig": "tsconfig.json",
            "assets": [${ofGuide(/^ *(\{ "glob": .*\})$/m)}]
          }
        }
      }
    }
  }
}`,
  'tsconfig.json': `{
  "compilerOptions": {
    "strict": true,
    "target": "es2022",
    "module": "preserve",
    "moduleResolution": "bundler",
    "experimentalDecorators": true,
    "allowJs": true
  },
  "files": ["src/main.ts"]
}`,
  'src/index.html': `<!doctype html>
<html lang="en">
  <head>
    <base href="/" />
    <link rel="icon" href="data:," />
    <title>An application</title>
  </head>
  <body><app-root></app-root></body>
</html>`,
  'src/main.ts': `import { Component, provideZonelessChangeDetection } from '@angular/core'
import { toSignal } from '@angular/core/rxjs-interop'
import { bootstrapApplication } from '@angular/platform-browser'
import { Observable } from 'rxjs'
import '../main.js'

const store = {
  subscribe(show: (value: unknown) => void): () => void {
    show('shown')
    return () => undefined
  },
}

@Component({ selector: 'app-root', template: '<p>{{ value() }}</p>' })
class App {
  value = ${ofGuide(/`(toSignal\(.*?)`/)}
}
bootstrapApplication(App, { providers: [provideZonelessChangeDetection()] })
`,
})

export const angular: Setup = {
  name: 'Angular',
  packages: [
    ...['build', 'cli', 'common', 'compiler', 'compiler-cli', 'core', 'platform-browser'].map(
      (name) => `@angular/${name}@22`,
    ),
    'rxjs@7',
    // Angular 22 accepts no later compiler.
    'typescript@6.0',
  ],
  async serve(app) {
    write(app.folder, FILES())
    await app.bin('ng', 'build')
    const site = await serveFolder(join(app.folder, 'dist/browser'))
    return {
      url: site.url,
      async close() {
        await site.close()
        if (site.missing?.length !== 0) throw new Error(`Its page asked for what is not there: ${site.missing}`)
      },
    }
  },
}
