site_name: Holdfast
site_description: A single instance of a process across a cluster of Linux hosts, with automatic failover
# Only the page for a missing address needs this.
site_url: !ENV [HOLDFAST_SITE_URL, ""]
docs_dir: ../../Sources/Documentation
hooks: [hooks.py]

theme:
  name: material
  logo: images/logo.svg
  favicon: images/logo.svg
  # The site loads nothing from other servers.
  font: false
  features: [content.code.copy, navigation.footer, navigation.indexes, navigation.top, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey}

# These make lists and anchors work as they do on GitHub.
markdown_extensions:
  - attr_list
  - mdx_truly_sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 2
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
