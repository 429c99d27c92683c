"""Prints what the Python package offers by name, as the facts of `interface.ts`.

    python3 python-interface.py FOLDER_OF_THE_PACKAGE

The source is parsed and not imported, so neither fsspec nor PyTorch has to be installed.
"""

import ast
import json
import sys
from pathlib import Path

#: The modules that docs/guide/python.md tells users to import from.
PUBLIC_MODULES = ["__init__", "errors", "fs", "torch"]
#: Names in these modules that only the package itself calls.
INTERNAL = {"RingloadFile", "error_of"}
FOLDER = Path(sys.argv[1])


def definitions(module, with_imports=False):
    """The functions and classes of a module by name. Of overloads the last one counts."""
    found = {}
    for node in ast.parse((FOLDER / f"{module}.py").read_text()).body:
        if isinstance(node, (ast.FunctionDef, ast.ClassDef)):
            found[node.name] = node
        elif with_imports and isinstance(node, ast.ImportFrom):
            package, _, source = node.module.partition(".")
            if package == "ringload" and source:
                inner = definitions(source)
                found |= {n.asname or n.name: inner[n.name] for n in node.names if n.name in inner}
    return found


def function_facts(node):
    args = node.args
    ordered = args.posonlyargs + args.args
    defaults = [None] * (len(ordered) - len(args.defaults)) + args.defaults + args.kw_defaults
    named = {each.arg: default for each, default in zip(ordered + args.kwonlyargs, defaults)}
    return {
        "positions": {str(place): each.arg for place, each in enumerate(ordered)},
        "parameters": [*named, *(["**"] if args.kwarg else [])],
        "defaults": {n: repr(d.value) for n, d in named.items() if isinstance(d, ast.Constant)},
        "requires": [name for name, default in named.items() if default is None],
    }


def facts(node):
    if isinstance(node, ast.FunctionDef):
        return function_facts(node)
    methods = {
        each.name: function_facts(each)
        for each in node.body
        if isinstance(each, ast.FunctionDef) and (each.name[0] != "_" or each.name == "__init__")
    }
    bases = [ast.unparse(base).split("[")[0] for base in node.bases]
    return {"bases": [base for base in bases if base[0] != "_"], "methods": methods}


print(
    json.dumps(
        {
            module: {
                name: facts(node)
                for name, node in definitions(module, module == "__init__").items()
                if name[0] != "_" and name not in INTERNAL
            }
            for module in PUBLIC_MODULES
        }
    )
)
