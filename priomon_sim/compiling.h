/* Included first in the modules that are built for a short compile time; see compiling.py.
 *
 * Generated code releases references in thousands of places. A call compiles much faster than
 * Python's inline version.
 */
#define PY_SSIZE_T_CLEAN
#include <Python.h>

__attribute__((noinline)) static void release_reference(void *object)
{
    Py_XDECREF((PyObject *)object);
}

#undef Py_DECREF
#define Py_DECREF(object) release_reference(object)
#undef Py_XDECREF
#define Py_XDECREF(object) release_reference(object)
